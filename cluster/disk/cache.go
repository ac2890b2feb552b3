package disk

import (
	"sync"

	"github.com/hashicorp/raft"
)

// The limits of the log cache, from which a leader reads the entries for its followers.
const (
	cachedEntries = 4096
	cachedBytes   = 8 << 20
)

// logCache keeps the latest entries of a log in memory. It replaces raft.LogCache, which limits
// only the number of entries and keeps the caller's pointers. On a leader those pointers point into
// Raft's futures, which also hold the result of applying the entry. The garbage collector could
// then not free that result, or an old value that only the result still refers to.
//
// One goroutine at a time appends or truncates, Raft's snapshot goroutine compacts, and any goroutine
// reads. An entry is cached only after it was stored, and the cache is emptied before a deletion.
// Compaction never covers an entry that is being appended, so the cache holds no deleted entry.
type logCache struct {
	raft.LogStore

	mu          sync.RWMutex // guards the fields below
	slots       [cachedEntries]raft.Log
	first, next uint64 // the entries from first to next-1 are cached, each in slot index % cachedEntries
	bytes       int    // total size of the data of the cached entries
}

func (c *logCache) GetLog(index uint64, entry *raft.Log) error {
	c.mu.RLock()
	cached := c.first <= index && index < c.next
	if cached {
		*entry = c.slots[index%cachedEntries]
	}
	c.mu.RUnlock()
	if cached {
		return nil
	}
	return c.LogStore.GetLog(index, entry)
}

func (c *logCache) StoreLog(entry *raft.Log) error { return c.StoreLogs([]*raft.Log{entry}) }

func (c *logCache) StoreLogs(entries []*raft.Log) error {
	if err := c.LogStore.StoreLogs(entries); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range entries {
		if e.Index != c.next {
			c.resetLocked(e.Index)
		}
		for c.first < c.next && (c.next-c.first == cachedEntries || c.bytes+len(e.Data) > cachedBytes) {
			oldest := &c.slots[c.first%cachedEntries]
			c.bytes -= len(oldest.Data)
			*oldest = raft.Log{}
			c.first++
		}
		c.slots[e.Index%cachedEntries] = *e
		c.bytes += len(e.Data)
		c.next++
	}
	return nil
}

func (c *logCache) DeleteRange(first, last uint64) error {
	c.mu.Lock()
	c.resetLocked(0)
	c.mu.Unlock()
	return c.LogStore.DeleteRange(first, last)
}

// resetLocked empties the cache, which then expects the entry at index next.
func (c *logCache) resetLocked(next uint64) {
	clear(c.slots[:])
	c.first, c.next, c.bytes = next, next, 0
}
