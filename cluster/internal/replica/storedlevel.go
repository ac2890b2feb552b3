package replica

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
	"leasehold/fsm"
	"leasehold/lease"
)

// A data directory records the level of its data (cluster/level.go) before it stores that data, so a
// version that cannot read the data refuses the directory. Such a version might otherwise skip the
// newest snapshot, start from an older one, and grant a lease that is held.

// snapshotHead is enough bytes of a snapshot for [fsm.LevelOf].
const snapshotHead = 64

// recordLevel raises the level of the data directory. If that fails, the node stops.
func (r *Replica) recordLevel(level int) error {
	if level <= max(r.Identity().Level, 1) {
		return nil
	}
	err := r.UpdateIdentity(func(id *disk.Identity) { id.Level = max(id.Level, level) })
	if err != nil {
		r.Fail(fmt.Errorf("record the level of the data: %w", err))
	}
	return err
}

// CheckStoredLevel refuses a data directory that a later version has marked. It records the level of
// the stored data, because an earlier version may have stored slots without recording their level.
func (r *Replica) CheckStoredLevel() error {
	switch recorded := r.Identity().Level; {
	case recorded > lease.MaxLevel:
		return fmt.Errorf("the data needs level %d, but this version of leasehold supports only level %d; start the node with a later version", recorded, lease.MaxLevel)
	case recorded == lease.MaxLevel:
		return nil
	}
	level, err := r.storedLevel()
	if err != nil {
		return fmt.Errorf("read the stored data: %w", err)
	}
	return r.recordLevel(level)
}

// storedLevel returns the highest level of the newest snapshot and the entries after it.
func (r *Replica) storedLevel() (int, error) {
	kept, err := r.Stores.Snapshots.List()
	last, lastErr := r.Stores.Log.LastIndex()
	if err := errors.Join(err, lastErr); err != nil {
		return 0, err
	}
	level, covered := 1, uint64(0)
	if len(kept) > 0 {
		meta, state, err := r.Stores.Snapshots.Open(kept[0].ID)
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
		if err := r.Stores.Log.GetLog(i, &e); err != nil {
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

// RecordLevels returns stores that record the level of their data before they store it.
func (r *Replica) RecordLevels(log raft.LogStore, snapshots raft.SnapshotStore) (raft.LogStore, raft.SnapshotStore) {
	return leveledLog{log, r}, leveledSnapshots{snapshots, r}
}

// leveledLog records the level of entries before it stores them.
type leveledLog struct {
	raft.LogStore
	replica *Replica
}

func (s leveledLog) StoreLog(e *raft.Log) error { return s.StoreLogs([]*raft.Log{e}) }

func (s leveledLog) StoreLogs(entries []*raft.Log) error {
	level := 1
	for _, e := range entries {
		level = max(level, levelOfEntry(e))
	}
	if err := s.replica.recordLevel(level); err != nil {
		return err
	}
	return s.LogStore.StoreLogs(entries)
}

// leveledSnapshots records the level of a snapshot before it stores the snapshot.
type leveledSnapshots struct {
	raft.SnapshotStore
	replica *Replica
}

func (s leveledSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, trans)
	if err != nil {
		return nil, err
	}
	return &leveledSink{SnapshotSink: sink, head: headRecorder{replica: s.replica}}, nil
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
	replica *Replica
	bytes   []byte
}

func (h *headRecorder) Write(p []byte) (int, error) {
	h.bytes = append(h.bytes, p[:min(len(p), snapshotHead-len(h.bytes))]...)
	if err := h.replica.recordLevel(fsm.LevelOf(h.bytes)); err != nil {
		return 0, err
	}
	return len(p), nil
}
