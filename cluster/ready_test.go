package cluster

import (
	"testing"

	"github.com/hashicorp/raft"
)

// A node has caught up only when its state machine has applied all commands up to an index. Raft's
// internal entries and entries that a snapshot covers need not be applied.
func TestIsApplied(t *testing.T) {
	log := raft.NewInmemStore()
	for i, kind := range []raft.LogType{raft.LogCommand, raft.LogCommand, raft.LogNoop, raft.LogCommand, raft.LogConfiguration, raft.LogNoop} {
		if err := log.StoreLog(&raft.Log{Index: uint64(i + 5), Type: kind, Data: []byte("data")}); err != nil {
			t.Fatal(err)
		}
	}
	for _, test := range []struct {
		index, applied uint64
		want           bool
	}{
		{10, 8, true}, // 9 and 10 are Raft's internal entries
		{10, 7, false},
		{10, 5, false},
		{8, 8, true},
		{8, 6, false},
		{7, 6, true},
		{7, 5, false},
		{6, 9, true},
		{4, 2, true}, // 3 and 4 are in a snapshot
	} {
		if got := isApplied(test.index, test.applied, log); got != test.want {
			t.Errorf("with the state machine at index %d, isApplied(%d) = %v, want %v", test.applied, test.index, got, test.want)
		}
	}
}
