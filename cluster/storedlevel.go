package cluster

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
	"leasehold/lease"
)

// A data directory records the level of its data (level.go) before it stores that data, so a version
// that cannot read the data refuses the directory. Such a version might otherwise skip the newest
// snapshot, start from an older one, and grant a lease that is held.

// snapshotHead is enough bytes of a snapshot for [fsm.LevelOf].
const snapshotHead = 64

// recordLevel raises the level of the data directory. If that fails, the node stops.
func (n *Node) recordLevel(level int) error {
	if level <= max(n.identity.get().Level, 1) {
		return nil
	}
	err := n.identity.update(func(id *Identity) { id.Level = max(id.Level, level) })
	if err != nil {
		n.fail(fmt.Errorf("record the level of the data: %w", err))
	}
	return err
}

// checkStoredLevel refuses a data directory that a later version has marked. It records the level of
// the stored data, because an earlier version may have stored slots without recording their level.
func (n *Node) checkStoredLevel() error {
	switch recorded := n.identity.get().Level; {
	case recorded > lease.MaxLevel:
		return fmt.Errorf("the data needs level %d, but this version of leasehold supports only level %d; start the node with a later version", recorded, lease.MaxLevel)
	case recorded == lease.MaxLevel:
		return nil
	}
	level, err := n.storedLevel()
	if err != nil {
		return fmt.Errorf("read the stored data: %w", err)
	}
	return n.recordLevel(level)
}

// storedLevel returns the highest level of the newest snapshot and the entries after it.
func (n *Node) storedLevel() (int, error) {
	kept, err := n.stores.Snapshots.List()
	last, lastErr := n.stores.Log.LastIndex()
	if err := errors.Join(err, lastErr); err != nil {
		return 0, err
	}
	level, covered := 1, uint64(0)
	if len(kept) > 0 {
		meta, state, err := n.stores.Snapshots.Open(kept[0].ID)
		if err != nil {
			return 0, err
		}
		head, err := io.ReadAll(io.LimitReader(state, snapshotHead))
		if err := errors.Join(err, state.Close()); err != nil {
			return 0, err
		}
		level, covered = fsm.LevelOf(head), meta.Index
	}
	for i := last; i > covered && level < lease.MaxLevel; i-- {
		var e raft.Log
		if err := n.stores.Log.GetLog(i, &e); err != nil {
			return 0, err
		}
		level = max(level, levelOfEntry(&e))
	}
	return level, nil
}

func levelOfEntry(e *raft.Log) int {
	if e.Type != raft.LogCommand {
		return 1
	}
	return fsm.LevelOf(e.Data)
}

// leveledLog records the level of entries before it stores them.
type leveledLog struct {
	raft.LogStore
	node *Node
}

func (s leveledLog) StoreLog(e *raft.Log) error { return s.StoreLogs([]*raft.Log{e}) }

func (s leveledLog) StoreLogs(entries []*raft.Log) error {
	level := 1
	for _, e := range entries {
		level = max(level, levelOfEntry(e))
	}
	if err := s.node.recordLevel(level); err != nil {
		return err
	}
	return s.LogStore.StoreLogs(entries)
}

// leveledSnapshots records the level of a snapshot before it stores the snapshot.
type leveledSnapshots struct {
	raft.SnapshotStore
	node *Node
}

func (s leveledSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, trans)
	if err != nil {
		return nil, err
	}
	return &leveledSink{SnapshotSink: sink, head: headRecorder{node: s.node}}, nil
}

type leveledSink struct {
	raft.SnapshotSink
	head headRecorder
}

func (s *leveledSink) Write(p []byte) (int, error) {
	return io.MultiWriter(&s.head, s.SnapshotSink).Write(p)
}

// ReadFrom preserves the ReadFrom method of the wrapped sink. The simulation uses that method to
// recognize a snapshot from a leader.
func (s *leveledSink) ReadFrom(in io.Reader) (int64, error) {
	return io.Copy(s.SnapshotSink, io.TeeReader(in, &s.head))
}

// headRecorder records the level that the first snapshotHead bytes of a snapshot show.
type headRecorder struct {
	node  *Node
	bytes []byte
}

func (h *headRecorder) Write(p []byte) (int, error) {
	h.bytes = append(h.bytes, p[:min(len(p), snapshotHead-len(h.bytes))]...)
	if err := h.node.recordLevel(fsm.LevelOf(h.bytes)); err != nil {
		return 0, err
	}
	return len(p), nil
}
