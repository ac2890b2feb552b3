package cluster

import (
	"strings"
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

func TestWhyBehind_NamesTheMissingStep(t *testing.T) {
	for _, test := range []struct {
		stored, committed uint64
		want              string
	}{
		{3, 3, "its log ends at index 3"},
		{4, 3, "stores entry 4, but does not know it to be committed"},
		{5, 4, "it has applied index 3"},
	} {
		if got := whyBehind(4, test.stored, test.committed, 3); !strings.Contains(got.Error(), test.want) {
			t.Errorf("with entry %d stored and entry %d committed, got %q, want %q", test.stored, test.committed, got, test.want)
		}
	}
}
