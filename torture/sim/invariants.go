package sim

import (
	"testing"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
	"leasehold/torture/history"
	"leasehold/torture/internal/oracle"
)

// reportInvariants fails the simulation for each violation of Raft's invariants. Two different
// entries with the same index and term also go into the history, where package check finds them.
func (s *simulation) reportInvariants(t testing.TB) {
	for _, v := range s.checker.Violations() {
		t.Error(v)
		for _, stored := range v.Entries {
			s.log.Add(storedEntry(stored))
		}
	}
}

func storedEntry(s oracle.Stored) history.Entry {
	e := s.Entry
	entry := history.Entry{Node: s.Node, Index: e.Index, Term: e.Term, Kind: e.Type.String()}
	if !e.AppendedAt.IsZero() {
		entry.At = e.AppendedAt.UnixMilli()
	}
	if e.Type == raft.LogCommand {
		entry.Kind = fsm.KindName(e.Data)
		entry.Command, _ = fsm.DecodeCommand(e.Data) // nil if it cannot be decoded, and the kind says so
	}
	return entry
}
