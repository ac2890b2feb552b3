package disk

import (
	"errors"
	"runtime"
	"testing"
	"weak"

	"github.com/hashicorp/raft"
)

// countedReads counts the reads that miss the cache.
type countedReads struct {
	raft.LogStore
	reads int
}

func (s *countedReads) GetLog(index uint64, entry *raft.Log) error {
	s.reads++
	return s.LogStore.GetLog(index, entry)
}

func TestLogCache_IsBoundedByEntriesAndBytes(t *testing.T) {
	const last = cachedEntries + 100
	for size, cached := range map[int]int{10: cachedEntries, cachedBytes / 128: 128} {
		store := &countedReads{LogStore: raft.NewInmemStore()}
		cache, data := &logCache{LogStore: store}, make([]byte, size)
		for index := uint64(1); index <= last; index++ {
			if err := cache.StoreLog(&raft.Log{Index: index, Data: data}); err != nil {
				t.Fatal(err)
			}
		}
		for index := uint64(1); index <= last; index++ {
			var entry raft.Log
			if err := cache.GetLog(index, &entry); err != nil || entry.Index != index {
				t.Fatalf("entry %d: got entry %d, %v", index, entry.Index, err)
			}
		}
		if got := last - store.reads; got != cached {
			t.Errorf("%d entries of %d bytes were cached, want %d", got, size, cached)
		}
	}
}

func TestLogCache_ForgetsTruncatedEntries(t *testing.T) {
	cache := &logCache{LogStore: raft.NewInmemStore()}
	err := errors.Join(
		cache.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}, {Index: 3, Term: 1}}),
		cache.DeleteRange(2, 3),
	)
	if err != nil {
		t.Fatal(err)
	}
	var entry raft.Log
	if err := cache.GetLog(3, &entry); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("GetLog of a truncated entry returned %+v, %v, want ErrLogNotFound", entry, err)
	}
	if err := errors.Join(cache.StoreLog(&raft.Log{Index: 2, Term: 2}), cache.GetLog(2, &entry)); err != nil || entry.Term != 2 {
		t.Errorf("GetLog of a replaced entry returned %+v, %v, want the entry of term 2", entry, err)
	}
}

// discardLog stores nothing.
type discardLog struct{ raft.LogStore }

func (discardLog) StoreLogs([]*raft.Log) error { return nil }

// On a leader, Raft passes a pointer into the future of a proposal. A cache that kept this pointer
// would keep the whole future in memory.
func TestLogCache_DoesNotRetainTheFutureOfAnEntry(t *testing.T) {
	cache, entry := &logCache{LogStore: discardLog{}}, &raft.Log{Index: 1}
	future := weak.Make(entry)
	if err := cache.StoreLog(entry); err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	if future.Value() != nil {
		t.Error("the cache keeps the pointer that Raft has passed")
	}
	runtime.KeepAlive(cache)
}
