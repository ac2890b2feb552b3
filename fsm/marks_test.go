package fsm_test

import (
	"testing"

	"leasehold/fsm"
	"leasehold/lease"
)

// Under load, a mark is thousands of entries old when another node compares it.
func TestMachine_Marks_CheckpointOutlivesRecentEntries(t *testing.T) {
	m := fsm.New(fsm.Config{})
	var marks [2]fsm.Mark
	for i := uint64(1); i <= 20_000; i++ {
		m.Apply(entry(i, lease.Release{Name: "a", Holder: "h", Token: 1}))
		if i == 1000 {
			marks = m.Marks()
		}
	}
	checkpoint, latest := marks[0], marks[1]
	if checkpoint.Index != 768 || latest.Index != 1000 {
		t.Fatalf("the marks after entry 1000 are %v, want the indexes 768 and 1000", marks)
	}
	if hash, known := m.HashAt(checkpoint.Index); !known || hash != checkpoint.Hash {
		t.Errorf("the hash at the checkpoint is %x, %v, want %x", hash, known, checkpoint.Hash)
	}
	if _, known := m.HashAt(latest.Index); known {
		t.Error("the hash of an ordinary entry is still known after 19,000 more entries")
	}
}

// Every response to a probe contains the marks, and every linearizable read sends probes.
func BenchmarkMachine_Marks(b *testing.B) {
	m := fsm.New(fsm.Config{})
	m.Apply(entry(256, lease.Release{Name: "a", Holder: "h", Token: 1}))
	b.ReportAllocs()
	for b.Loop() {
		m.Marks()
	}
}
