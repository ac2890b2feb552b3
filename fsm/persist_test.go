package fsm_test

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
	"leasehold/lease"
)

// Between Persist and Release, Raft records the snapshot as its newest, so a newer snapshot must
// not be restored during that time.
func TestSnapshot_Persist_RestoreWaitsForRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := fsm.New(fsm.Config{Fail: noFailure(t)})
		taken, _ := m.Snapshot()
		if err := taken.Persist(&sink{}); err != nil {
			t.Fatal(err)
		}
		newer, restored := smallSnapshot(t), make(chan error, 1)
		go func() { restored <- m.Restore(io.NopCloser(bytes.NewReader(newer))) }()
		synctest.Wait()
		if len(restored) > 0 {
			t.Error("Restore returned before the persisted snapshot was released")
		}
		taken.Release()
		if err := <-restored; err != nil {
			t.Error(err)
		}
	})
}

// Persist cancels a snapshot that was taken before a Restore. Later snapshots still work.
func TestSnapshot_Persist_AfterRestore_Cancels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := fsm.New(fsm.Config{Fail: noFailure(t)})
		unused, _ := m.Snapshot()
		unused.Release()
		before, _ := m.Snapshot()
		if err := m.Restore(io.NopCloser(bytes.NewReader(smallSnapshot(t)))); err != nil {
			t.Fatal(err)
		}
		dropped := &sink{}
		if err := before.Persist(dropped); err == nil || !dropped.cancelled || dropped.closed {
			t.Errorf("Persist returned %v (cancelled %v, closed %v), want an error and a cancelled sink", err, dropped.cancelled, dropped.closed)
		}
		before.Release()
		after, _ := m.Snapshot()
		defer after.Release()
		if err := after.Persist(&sink{}); err != nil {
			t.Error(err)
		}
	})
}

// Persist cancels a snapshot that cannot be written, so that a partial snapshot is never mistaken
// for a complete one.
func TestSnapshot_Persist_FullDisk_Cancels(t *testing.T) {
	m := fsm.New(fsm.Config{Fail: noFailure(t)})
	m.Apply(entry(1, lease.Lead{Node: "n1"}))
	taken, _ := m.Snapshot()
	full := &sink{room: -1}
	if err := taken.Persist(full); !errors.Is(err, errFull) || !full.cancelled || full.closed {
		t.Errorf("Persist returned %v (cancelled %v, closed %v), want errFull and a cancelled sink", err, full.cancelled, full.closed)
	}
}

// sink is a raft.SnapshotSink in memory.
type sink struct {
	bytes.Buffer
	room              int // negative: the disk is full
	closed, cancelled bool
}

var _ raft.SnapshotSink = (*sink)(nil)

var errFull = errors.New("the disk is full")

func (s *sink) Write(b []byte) (int, error) {
	if s.room < 0 {
		return 0, errFull
	}
	return s.Buffer.Write(b)
}
func (s *sink) Close() error  { s.closed = true; return nil }
func (s *sink) Cancel() error { s.cancelled = true; return nil }
func (s *sink) ID() string    { return "sink" }
