package raftfix

import (
	"math"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// The library sends an entry only after the leader has flushed it, so a commit takes two flushes in a
// row. The thesis lets the leader flush while it replicates (section 10.2.1), provided that the leader
// counts its own copy only after the flush.
//
// So a leader's StoreLogs queues the entries for a background goroutine, and returns. Raft sends the
// entries as usual, but it also counts its own copy too early. Three rules make that harmless:
//
//  1. A follower's confirmation reaches Raft only after the leader has flushed the same entries
//     (Shim.withhold). With two or more voters, every majority includes a follower. So the leader does
//     not commit an entry, apply it or put it in a snapshot before the entry is flushed.
//  2. The only voter of a cluster is a majority by itself, so it flushes before StoreLogs returns. So
//     does a leader that stores anything but commands. The voters therefore never change while entries
//     are queued.
//  3. The queue is empty before this node adopts a later term (Shim.finishFlush). Only in a later term
//     can the node vote, lead again, truncate its log or confirm entries to another leader. A pre-vote
//     may happen earlier, but it binds nobody.
//
// If the leader crashes during a flush, its followers may have entries that it lacks. It has not
// committed those entries, and it never leads that term again, so it cannot create different entries
// with the same index and term. A later leader commits or replaces them, like any other entries of a
// leader that has crashed.

// Overlap returns a log that a leader flushes while it replicates. The given log must stop the node if
// a write fails. It must not change the entries, because Raft is sending them.
func (s *Shim) Overlap(log raft.LogStore) raft.LogStore { return overlappedLog{log, s} }

type overlappedLog struct {
	raft.LogStore
	shim *Shim
}

// StoreLogs implements raft.LogStore. It only queues a leader's commands, and flush passes them to the
// next layer. On a follower, and in the cases of rule 2, it writes the entries before it returns.
func (l overlappedLog) StoreLogs(entries []*raft.Log) error {
	s := l.shim
	if !s.mayOverlap(entries) {
		if err := s.unflushed.awaitAll(); err != nil {
			return err
		}
		return l.LogStore.StoreLogs(entries)
	}
	wasEmpty, err := s.unflushed.add(entries)
	if wasEmpty {
		s.tasks.Go(l.flush)
	}
	return err
}

// StoreLog implements raft.LogStore.
func (l overlappedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// flush is the background goroutine. Raft learns of a failed write only from its next call of StoreLogs,
// and then steps down and fails its futures. A barrier causes that call, so that no client has to wait.
func (l overlappedLog) flush() {
	if err := l.shim.unflushed.writeTo(l.LogStore); err != nil {
		const noTimeout = 0
		l.shim.raft.Load().Barrier(noTimeout)
	}
}

// GetLog implements raft.LogStore.
func (l overlappedLog) GetLog(index uint64, entry *raft.Log) error {
	if queued := l.shim.unflushed.find(index); queued != nil {
		*entry = *queued
		return nil
	}
	return l.LogStore.GetLog(index, entry)
}

// withhold implements rule 1. send.go calls it for each request that a follower has accepted.
func (s *Shim) withhold(id raft.ServerID, request *raft.AppendEntriesRequest) error {
	s.followers.update(id, request.Term, func(f *follower) { f.withheld = lastMatched(request) })
	defer s.followers.update(id, request.Term, func(f *follower) { f.withheld = 0 })
	return s.unflushed.await(lastMatched(request))
}

// repeatWithheld is called when a follower has acknowledged a heartbeat. While a confirmation is
// withheld, the library sends that follower nothing but heartbeats, so the follower would seem to be down
// during a slow flush (see [Shim.Confirmed]). The heartbeat therefore repeats the confirmation, as far as
// the leader has flushed. Only the shim's record changes, and Raft learns nothing.
func (s *Shim) repeatWithheld(id raft.ServerID, term uint64, sentAt time.Time) {
	stored := s.StoredIndex()
	s.followers.update(id, term, func(f *follower) {
		if f.withheld > 0 {
			f.confirm(min(f.withheld, stored), sentAt)
		}
	})
}

// mayOverlap implements rule 2.
func (s *Shim) mayOverlap(entries []*raft.Log) bool {
	isNotCommand := func(e *raft.Log) bool { return e.Type != raft.LogCommand }
	if s.role().state != raft.Leader || slices.ContainsFunc(entries, isNotCommand) {
		return false
	}
	isOtherVoter := func(v raft.Server) bool { return v.Suffrage == raft.Voter && v.ID != s.id }
	return slices.ContainsFunc(s.servers(), isOtherVoter)
}

// finishFlush implements rule 3. After a failed write, Raft believes in entries that this node lacks,
// so Raft's main goroutine ends here. The node is already stopping.
func (s *Shim) finishFlush() {
	if s.unflushed.awaitAll() != nil {
		runtime.Goexit()
	}
}

// flushQueue holds the entries that Raft regards as stored, but that are not on the disk yet.
//
//	empty ── add ──▶ flushing ── a write fails ──▶ failed
//	  ▲               │    ▲
//	  └── all written ┘    └── add; the entries share the next write
//
// Only Raft's main goroutine adds entries, and it writes to the log itself only while the queue is
// empty. The state flushing has one background goroutine, which removes entries after it has written
// them. So any goroutine that looks in the queue first, and in the log afterwards, finds an entry.
// Compaction may run during a flush, but it deletes only entries that were flushed earlier (rule 1).
//
// The state failed is permanent, and keeps its entries, so everything that waits for them fails. The
// queue holds at most one batch of the proposer, which waits for a commit before it starts the next.
type flushQueue struct {
	mu      sync.Mutex  // guards the fields below
	written *sync.Cond  // signals the end of a write
	entries []*raft.Log // have consecutive indexes
	err     error       // why a write has failed
}

// add queues entries, and reports whether the caller must start the background goroutine.
func (q *flushQueue) add(entries []*raft.Log) (wasEmpty bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.err != nil {
		return false, q.err
	}
	wasEmpty = len(q.entries) == 0
	q.entries = append(q.entries, entries...)
	return wasEmpty, nil
}

// writeTo writes the queued entries to a log, until the queue is empty or a write fails.
func (q *flushQueue) writeTo(log raft.LogStore) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.entries) > 0 && q.err == nil {
		batch := slices.Clone(q.entries)
		q.mu.Unlock()
		err := log.StoreLogs(batch)
		q.mu.Lock()
		if q.err = err; err == nil {
			q.entries = slices.Delete(q.entries, 0, len(batch))
		}
		q.written.Broadcast()
	}
	return q.err
}

// await returns nil when no entry up to index is queued any more.
func (q *flushQueue) await(index uint64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.entries) > 0 && q.entries[0].Index <= index {
		if q.err != nil {
			return q.err
		}
		q.written.Wait()
	}
	return nil
}

// awaitAll returns nil when the queue is empty.
func (q *flushQueue) awaitAll() error { return q.await(math.MaxUint64) }

// find returns the queued entry with an index, or nil.
func (q *flushQueue) find(index uint64) *raft.Log {
	q.mu.Lock()
	defer q.mu.Unlock()
	if n := len(q.entries); n > 0 && q.entries[0].Index <= index && index <= q.entries[n-1].Index {
		return q.entries[index-q.entries[0].Index]
	}
	return nil
}

// StoredIndex returns the index of the last entry on this node's disk. On a leader, Raft's own last
// index may be higher.
func (s *Shim) StoredIndex() uint64 {
	last := s.raft.Load().LastIndex() // Read it first: an entry is queued before Raft counts it.
	q := &s.unflushed
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.entries) > 0 {
		return min(last, q.entries[0].Index-1)
	}
	return last
}
