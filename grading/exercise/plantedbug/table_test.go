package plantedbug

import (
	"testing"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// All nodes report the same wrong state hash. Only a replay of the log shows which rule is broken.
// If the replay gives the right hash, the code is not deterministic. If it repeats the wrong hash,
// the behavior of the table has changed.
func TestCheckTable_NodesAgreeOnAWrongState(t *testing.T) {
	entry := history.Entry{Index: 1, Term: 1, Command: lease.Acquire{Name: "job", Holder: "alice", RequestID: "1", TTL: time.Second}}
	table := new(lease.Table)
	result := table.Apply(lease.Entry{Index: 1, Term: 1}, entry.Command)
	right := history.Hash(table.Hash())
	wrong := []history.Mark{{Index: 1, Hash: right + 1}}
	for replayed, want := range map[history.Hash]int{right: ruleDeterminism, right + 1: ruleUnchanged} {
		r := &run{steps: []step{{Entry: entry, result: result, hash: right}}, recording: recording{
			History: &history.History{Samples: []history.Sample{{Node: "n1", Marks: wrong}, {Node: "n2", Marks: wrong}}},
			Effects: map[uint64][]effect{1: effectsOf(result)},
			Hashes:  map[uint64]history.Hash{1: replayed},
		}}
		if f := r.checkTable(); f == nil || f.Rule != want {
			t.Errorf("with the hash %s in the replay: got %+v, want rule %d", replayed, f, want)
		}
	}
}
