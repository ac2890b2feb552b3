package raftfix

import (
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// If the write of an older term returned, the library would adopt that term in memory, or panic on
// an error.
func TestStableStore_TermNeverDecreases(t *testing.T) {
	disk := raft.NewInmemStore()
	store := StableStore(disk, func(uint64) {}, func(time.Duration) {})
	if err := store.SetUint64([]byte(termKey), 5); err != nil {
		t.Fatal(err)
	}
	var heartbeat sync.WaitGroup
	heartbeat.Go(func() {
		err := store.SetUint64([]byte(termKey), 4)
		t.Errorf("the write of an older term returned %v; want its goroutine to end", err)
	})
	heartbeat.Wait()
	if term, err := savedTerm(disk); err != nil || term != 5 {
		t.Errorf("the saved term is %d (%v), want 5", term, err)
	}
}
