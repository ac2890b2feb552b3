package fsm

import (
	"errors"

	"github.com/hashicorp/raft"

	"leasehold/lease"
)

// snapshot implements raft.FSMSnapshot.
//
// Raft persists a snapshot on a separate goroutine, and may install a newer snapshot from the
// leader at the same time. hashicorp/raft v1.8.0 assumes that the snapshot that finishes last is
// the newest. If the older snapshot finishes last, Raft believes that its log ends earlier than it
// does. Persist and Restore therefore exclude each other:
//
//   - If Persist starts first, Restore waits for Release, which Raft calls after it has recorded
//     this snapshot.
//   - If Restore starts first, Persist fails.
type snapshot struct {
	machine  *Machine
	state    *lease.Snapshot
	restores int  // value of machine.restores when the snapshot was taken
	locked   bool // whether this snapshot holds machine.snapshotLock
}

var errSuperseded = errors.New("superseded by a newer snapshot from the leader")

// Persist writes the snapshot to sink, unless a newer snapshot has been restored.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	s.machine.snapshotLock <- struct{}{}
	s.locked = true
	if s.restores != s.machine.restores {
		sink.Cancel()
		return errSuperseded
	}
	if err := WriteSnapshot(sink, s.state); err != nil {
		sink.Cancel()
		return err
	}
	return sink.Close()
}

// Release releases the lock that Persist acquired. Raft may also call it without calling Persist.
func (s *snapshot) Release() {
	if s.locked {
		<-s.machine.snapshotLock
	}
}
