package history_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"leasehold/cluster"
	"leasehold/fsm"
	"leasehold/httpapi"
	"leasehold/lease"
	"leasehold/torture/history"
)

// commands contains every kind of log command, with and without optional fields.
var commands = []lease.Command{
	lease.Lead{Node: "n1", Address: "127.0.0.1:8001", ClusterID: "c"},
	lease.Acquire{Name: "a", Holder: "x", RequestID: "r", TTL: time.Second, Wait: 2 * time.Second, LockDelay: 3 * time.Second, Value: "v", Reclaim: true},
	lease.Acquire{Name: "a", Holder: "x", RequestID: "r", TTL: time.Second},
	lease.Renew{Name: "a", Holder: "x", Token: 2, TTL: time.Second, Value: new("v")},
	lease.Renew{Name: "a", Holder: "x", Token: 2, Value: new("")},
	lease.Renew{Name: "a", Holder: "x", Token: 2},
	lease.RenewMany{Holder: "x", Renewals: []lease.Renewal{{Name: "a", Token: 2}, {Name: "b", Token: 3}}},
	lease.Release{Name: "a", Holder: "x", Token: 2},
	lease.Expire{Name: "a", Token: 2, Renewal: 3, Term: 4},
	lease.Reopen{Name: "a", Token: 2},
	lease.Acquire{Name: "a", Holder: "x", RequestID: "s", TTL: time.Second, Slots: 3, Reclaim: true, ReclaimToken: 2},
	lease.Admit{Name: "a"},
	lease.Abandon{Name: "a", Holder: "x", RequestID: "r", Place: 5, Reason: lease.ClientGone},
	lease.Revoke{Name: "a", Token: 2, Reason: "why"},
	lease.Write{Register: "r", Value: "v", Token: 2, Lease: "a"},
	lease.Write{Register: "r"},
}

func entries() []history.Entry {
	all := []history.Entry{{Node: "n1", Index: 1, Term: 1, Kind: "configuration"}, {Node: "n1", Index: 2, Term: 1, At: 7, Kind: "noop"}}
	for i, c := range commands {
		all = append(all, history.Entry{Node: "n1", Index: uint64(i + 3), Term: 1, At: 1_700_000_000_123 + int64(i), Kind: fsm.KindName(fsm.EncodeCommand(c)), Command: c})
	}
	return all
}

// The response of GET /v1/log contains enough to reconstruct each entry, so a log that is read over
// HTTP can be replayed to the same state.
func TestFromWire_IsInverseOfTheAPI(t *testing.T) {
	var page cluster.LogPage
	for _, e := range entries() {
		page.Entries = append(page.Entries, cluster.LogEntry{Index: e.Index, Term: e.Term, At: e.At, Kind: e.Kind, Command: e.Command})
	}
	for i, w := range httpapi.LogOf(page).Entries {
		got, err := history.FromWire(w)
		want := entries()[i]
		want.Node, want.Kind = "", got.Kind
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%v\ngot  %+v\nwant %+v", err, got, want)
		}
	}
}

// allRecords returns records of every kind.
func allRecords() []history.Record {
	records := []history.Record{
		history.Run{Title: "t", Seed: 7, Version: "v", Command: "c"},
		history.Operation{ID: 1, Client: "c", Kind: history.Acquire, Name: "a", Holder: "x", RequestID: "r", TTL: time.Second, Call: 5, Return: 9, Outcome: history.OK, Answer: history.Answer{Token: 3, Index: 3, RemainingMillis: new(int64(0))}},
		history.Operation{ID: 2, Client: "c", Kind: history.Get, Name: "a", Call: 5, Return: 9, Outcome: history.Unknown},
		history.Belief{Client: "c", Name: "a", Token: 3, From: 1, To: 2},
		history.Start{Node: "n1", Index: 9, Snapshot: []byte{1, 2}},
		history.Sample{At: 3, Node: "n1", Term: 2, Role: "leader", Applied: 4, Marks: []history.Mark{{Index: 4, Hash: 1<<63 + 1}}, Snapshot: 2, Installed: 1, Dropped: 5},
		history.Leadership{At: 4, Node: "n1", Term: 2},
		history.Arrival{At: 5, Node: "n1", Term: 2, Name: "a", Token: 3, Left: -1, Index: 8},
		history.Stream{Client: "c", Prefix: "a", After: 2, UpTo: 5, Events: []history.Event{{Index: 3, Kind: "granted", Name: "a", Token: 3}}},
		history.Fault{From: 1, To: 2, Kind: "cut", Nodes: []string{"n1"}, Peers: []string{"n2"}, NoQuorum: true},
		history.End{At: 9, LogComplete: true},
	}
	for _, e := range entries() {
		records = append(records, e)
	}
	return records
}

// Read returns the same history that the Recorder wrote.
func TestRecorder_Read_RoundTrip(t *testing.T) {
	var file bytes.Buffer
	rec := history.NewRecorder(&file)
	for _, r := range allRecords() {
		rec.Add(r)
	}
	got, err := history.Read(&file)
	if err != nil || rec.Err() != nil || !reflect.DeepEqual(got, rec.History()) {
		t.Errorf("%v, %v\ngot  %+v\nwant %+v", err, rec.Err(), got, rec.History())
	}
	if len(got.Operations) != 2 || got.Operations[1].ID != 2 || got.End == nil || len(got.Entries) != len(entries()) {
		t.Errorf("some records are missing from the history that was read: %+v", got)
	}
}

// If a run is killed, the last line of its history may be cut off at any byte, and Read accepts such a
// file. Read rejects any other damage with an error that names the line.
func TestRead_DamagedFile(t *testing.T) {
	var file bytes.Buffer
	rec := history.NewRecorder(&file)
	for _, r := range allRecords()[:3] {
		rec.Add(r)
	}
	whole := file.String()
	last := strings.LastIndex(strings.TrimSuffix(whole, "\n"), "\n") + 1
	for end := last; end < len(whole); end++ {
		h, err := history.Read(strings.NewReader(whole[:end]))
		if err != nil || len(h.Operations) != 1 || h.Torn != (end > last) {
			t.Fatalf("file cut at byte %d: Read returned %+v, %v, want one operation, and Torn set if a partial line remains", end, h, err)
		}
	}
	for _, bad := range []string{"{}\n", "\n", "x\n", `{"operation":{"colour":"red"}}` + "\n", `{"entry":{"index":3,"command":"AAAA"}}` + "\n"} {
		if _, err := history.Read(strings.NewReader(whole + bad)); err == nil || !strings.HasPrefix(err.Error(), "line 4: ") {
			t.Errorf("with the line %q appended, Read returned %v, want an error for line 4", bad, err)
		}
	}
}

// lineWriter fails the test if a write is not one whole line.
type lineWriter struct {
	t     *testing.T
	lines int
}

func (w *lineWriter) Write(p []byte) (int, error) {
	var l map[string]json.RawMessage
	if err := json.Unmarshal(p, &l); err != nil || p[len(p)-1] != '\n' || len(l) != 1 {
		w.t.Errorf("Write received %q, want exactly one record on one line", p)
	}
	w.lines++
	return len(p), nil
}

// Clients may record concurrently. Each record is written as one line in a single Write, and each
// operation gets a unique ID.
func TestRecorder_Concurrent(t *testing.T) {
	w := &lineWriter{t: t}
	rec := history.NewRecorder(w)
	var clients sync.WaitGroup
	for i := range 8 {
		clients.Go(func() {
			for range 100 {
				rec.Add(history.Operation{Client: fmt.Sprint(i)})
				rec.History()
			}
		})
	}
	clients.Wait()
	ids := make(map[int]bool)
	for _, o := range rec.History().Operations {
		ids[o.ID] = true
	}
	if w.lines != 800 || len(ids) != 800 {
		t.Errorf("got %d lines and %d distinct IDs, want 800 of each", w.lines, len(ids))
	}
}

type brokenWriter struct{}

func (brokenWriter) Write([]byte) (int, error) { return 0, errors.New("disk full") }

// After a write error, Err reports the error and the Recorder continues to record in memory.
func TestRecorder_FileFails(t *testing.T) {
	rec := history.NewRecorder(brokenWriter{})
	rec.Add(history.End{})
	rec.Add(history.Operation{})
	if rec.Err() == nil || rec.Err().Error() != "disk full" || len(rec.History().Operations) != 1 {
		t.Errorf("Err = %v and History = %+v, want \"disk full\" and one operation", rec.Err(), rec.History())
	}
}

// Merge combines the entries of several nodes into one log, and reports conflicts and gaps.
func TestHistory_Merge(t *testing.T) {
	e := entries()
	h := &history.History{Entries: append(append([]history.Entry{}, e[2:6]...), e[:4]...)}
	log := h.Merge()
	if len(log.Entries) != 6 || log.Entries[0].Index != 1 || len(log.Gaps) != 0 || len(log.Conflicts) != 0 {
		t.Errorf("Merge = %+v, want entries 1 to 6 without gaps or conflicts", log)
	}
	other := e[3]
	other.Node, other.At = "n2", 1
	h.Entries = append(h.Entries, other, e[8])
	log = h.Merge()
	if len(log.Conflicts) != 1 || log.Conflicts[0][1].Node != "n2" || len(log.Gaps) != 1 || log.Gaps[0] != e[8].Index {
		t.Errorf("Merge = %+v, want one conflict with n2 and one gap", log)
	}
}

// node is a fake node that serves its log from index first, in pages of at most three entries.
type node struct {
	first, applied uint64
	entries        []history.Entry
}

func (n *node) fetch(_ context.Context, from uint64, limit int) (history.Page, error) {
	p := history.Page{First: n.first, Applied: n.applied}
	for _, e := range n.entries {
		if e.Index >= max(from, n.first) && len(p.Entries) < min(limit, 3) {
			p.Entries = append(p.Entries, e)
		}
	}
	return p, nil
}

// A Collector records each committed entry exactly once and skips uncommitted entries. It counts the
// entries that were compacted before it could read them.
func TestCollector_Collect(t *testing.T) {
	n := &node{first: 1, applied: 4, entries: entries()}
	rec := history.NewRecorder(nil)
	c := &history.Collector{Node: "n1", Fetch: n.fetch, To: rec}
	collect := func(want int, lost uint64) {
		t.Helper()
		if err := c.Collect(t.Context()); err != nil || len(rec.History().Entries) != want || c.Lost != lost {
			t.Errorf("Collect returned %v, with %d entries recorded and %d lost, want %d and %d", err, len(rec.History().Entries), c.Lost, want, lost)
		}
	}
	collect(4, 0)
	collect(4, 0)
	n.applied = 5
	collect(5, 0)
	n.first, n.applied = 9, 12
	collect(9, 3)
	n.first, n.applied = 15, 14 // a snapshot covers all applied entries
	collect(9, 5)
	n.applied = 16
	collect(11, 5)
	if h := rec.History(); h.Entries[10].Index != 16 || h.Merge().Gaps[0] != 9 {
		t.Errorf("collected %+v, want entries up to index 16 and a first gap before index 9", h.Entries)
	}
}

// A fault of a node disturbs the cluster from its start to its end, inclusive. Faults of clients do
// not count as disturbances.
func TestHistory_Faults(t *testing.T) {
	h := &history.History{Faults: []history.Fault{{From: 10, To: 20}, {From: 15, To: 18}, {From: 50, To: 90, Client: "c"}}}
	for _, c := range []struct {
		from, to  time.Duration
		disturbed bool
		last      time.Duration
	}{{0, 9, false, 0}, {0, 10, true, 20}, {20, 30, true, 20}, {21, 99, false, 20}} {
		if got := h.Disturbed(c.from, c.to); got != c.disturbed {
			t.Errorf("Disturbed(%d, %d) = %t, want %t", c.from, c.to, got, c.disturbed)
		}
		if got := h.LastFault(c.to); got != c.last {
			t.Errorf("LastFault(%d) = %d, want %d", c.to, got, c.last)
		}
	}
}
