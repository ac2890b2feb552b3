package fsm_test

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
	"leasehold/lease"
)

var at = time.UnixMilli(1_700_000_000_000)

// entry returns a log entry that contains c.
func entry(index uint64, c lease.Command) *raft.Log {
	return &raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: fsm.EncodeCommand(c), AppendedAt: at}
}

// noFailure returns a Config.Fail function that fails the test.
func noFailure(t *testing.T) func(error) {
	return func(err error) { t.Errorf("the machine has failed: %v", err) }
}

// Apply passes an entry's index, term and wall time to the table, and returns the result to both
// the proposer and Observe. HashAt then returns the state hash after that entry.
func TestMachine_Apply(t *testing.T) {
	var observed []lease.Result
	m := fsm.New(fsm.Config{Fail: noFailure(t), Observe: func(r lease.Result) { observed = append(observed, r) }})
	l := entry(7, lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Second})
	l.Term = 3
	r, ok := m.Apply(l).(lease.Result)
	if want := (lease.Entry{Index: 7, Term: 3, At: at.UnixMilli()}); !ok || r.Entry != want || r.Err != nil {
		t.Fatalf("the response is %+v, want a result of entry %+v", r, want)
	}
	if g := r.Lease.Grant; g.Token != 7 || g.Term != 3 || g.GrantedAt != at.UnixMilli() {
		t.Errorf("the grant is %+v, want the entry's index 7, term 3 and wall time", g)
	}
	if len(observed) != 1 || observed[0].Entry != r.Entry {
		t.Errorf("observed %+v, want the one result", observed)
	}
	hash, known := m.HashAt(7)
	m.View(func(table *lease.Table) {
		if !known || hash != table.Hash() {
			t.Errorf("the hash at 7 is %x, %v, want %x", hash, known, table.Hash())
		}
	})
	for _, index := range []uint64{0, 6, 8, 7 + 1024} {
		if hash, known := m.HashAt(index); known {
			t.Errorf("the hash at %d is %x, although that entry was never applied", index, hash)
		}
	}
}

// An entry that this version cannot decode stops the machine. Fail is called once, that entry and
// all later entries return the error and have no effect, and the machine neither takes nor restores
// a snapshot.
func TestMachine_Apply_UnreadableEntry_Stops(t *testing.T) {
	for what, data := range map[string][]byte{
		"an unknown kind":    {2, 99},
		"an unknown version": {99, 1},
		"the version before": {1, 1},
		"damage":             {2, 2, 200},
		"an empty entry":     {},
	} {
		t.Run(what, func(t *testing.T) {
			var failures []error
			observed := 0
			m := fsm.New(fsm.Config{
				Fail:    func(err error) { failures = append(failures, err) },
				Observe: func(lease.Result) { observed++ },
			})
			m.Apply(entry(1, lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Second}))
			before := m.State().Header

			good := smallSnapshot(t)
			for i, l := range []*raft.Log{
				{Index: 2, Term: 1, Type: raft.LogCommand, Data: data},
				entry(3, lease.Acquire{Name: "b", Holder: "h", RequestID: "r", TTL: time.Second}),
				{Index: 4, Term: 1, Type: raft.LogCommand, Data: data},
			} {
				if response := m.Apply(l); response != any(failures[0]) {
					t.Errorf("entry %d returned %v, want the failure", i+2, response)
				}
			}
			if s, err := m.Snapshot(); err == nil {
				t.Errorf("the failed machine returned the snapshot %+v, want an error", s)
			}
			if err := m.Restore(io.NopCloser(bytes.NewReader(good))); err == nil {
				t.Error("the failed machine restored a snapshot, want an error")
			}
			if len(failures) != 1 {
				t.Fatalf("Fail was called %d times, want once: %v", len(failures), failures)
			}
			var unknown *fsm.UnknownCommandError
			if isUnknown := errors.As(failures[0], &unknown); isUnknown != (len(data) == 2) {
				t.Errorf("the failure is %v, want an UnknownCommandError only for an unknown kind or version", failures[0])
			}
			if after := m.State().Header; after != before || observed != 1 {
				t.Errorf("the entry had an effect: %+v, was %+v; %d results observed", after, before, observed)
			}
		})
	}
}

// Restore replaces the state and calls Config.Restored. A corrupt snapshot leaves the state
// unchanged.
func TestMachine_Restore(t *testing.T) {
	from := fsm.New(fsm.Config{Fail: noFailure(t)})
	from.Apply(entry(1, lease.Lead{Node: "n1", Address: "n1:1", ClusterID: "c"}))
	from.Apply(entry(2, lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Second}))
	taken, err := from.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	want := from.State().Header
	from.Apply(entry(3, lease.Release{Name: "a", Holder: "h", Token: 2})) // must not appear in the snapshot
	sink := &sink{}
	if err := taken.Persist(sink); err != nil || !sink.closed || sink.cancelled {
		t.Fatalf("persist: %v, closed %v, cancelled %v", err, sink.closed, sink.cancelled)
	}
	taken.Release()

	restored := 0
	to := fsm.New(fsm.Config{Fail: noFailure(t), Restored: func() { restored++ }})
	to.Apply(entry(1, lease.Acquire{Name: "other", Holder: "h", RequestID: "r", TTL: time.Second}))
	before := to.State().Header
	cut := sink.Bytes()[:sink.Len()-1]
	if err := to.Restore(io.NopCloser(bytes.NewReader(cut))); err == nil {
		t.Error("a snapshot without its last byte was restored")
	}
	if after := to.State().Header; after != before || restored != 0 {
		t.Errorf("a damaged snapshot changed the state to %+v, was %+v; Restored was called %d times", after, before, restored)
	}
	if err := to.Restore(io.NopCloser(bytes.NewReader(sink.Bytes()))); err != nil {
		t.Fatal(err)
	}
	if got := to.State().Header; got != want || restored != 1 {
		t.Errorf("restored %+v, want %+v; Restored was called %d times", got, want, restored)
	}
	if hash, known := to.HashAt(2); !known || hash != want.Hash {
		t.Errorf("the hash at 2 is %x, %v, want %x", hash, known, want.Hash)
	}
}
