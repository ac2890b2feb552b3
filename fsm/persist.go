package fsm

import (
	"errors"

	"github.com/hashicorp/raft"

	"leasehold/lease"
)

// snapshot implements raft.FSMSnapshot.
//
// Raft persists it on a goroutine of its own, and may meanwhile install a newer one from the
// leader. Whichever ends last it records as the newest (v1.8.0), and would then believe that its
// log ends earlier than it does. So the two exclude each other:
//
//	Persist comes first   Restore waits for Release, which Raft calls after it has recorded this one
//	Restore comes first   Persist fails
type snapshot struct {
	machine  *Machine
	state    *lease.Snapshot
	restores int  // the machine's count when the state was taken
	locked   bool // it holds the machine's snapshotLock
}

var errSuperseded = errors.New("superseded by a newer snapshot from the leader")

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

// Release is also called for a snapshot that was never persisted.
func (s *snapshot) Release() {
	if s.locked {
		<-s.machine.snapshotLock
	}
}
