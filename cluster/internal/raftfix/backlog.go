package raftfix

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// backlogBytes is how many bytes of committed entries Raft may read before it waits for the state
// machine.
const backlogBytes = 16 << 20

// backlogTimeout bounds that wait, in case the state machine never sees the awaited entry.
const backlogTimeout = time.Second

// limitBacklog delays the reading of committed entries while the state machine is far behind.
//
// The library queues up to 128 batches for the state machine, whatever their size. After a restart it
// reads the log faster than the entries are applied, so hundreds of megabytes can pile up, and a
// node that runs out of memory would do so at every start. The paper does not say when entries are
// applied, and the delay looks like a slow disk to the library.
//
// The main goroutine may hold a partial batch that it has not queued yet, so the wait ends two
// batches before the entry. A replication goroutine that reads the same entries is delayed too.
func (s *Shim) limitBacklog(entry *raft.Log) {
	r := s.raft.Load()
	if r == nil || entry.Index <= r.AppliedIndex() || entry.Index > r.CommitIndex() {
		return
	}
	if s.backlog.Add(int64(len(entry.Data))) < backlogBytes || entry.Index <= 2*s.batchSize {
		return
	}
	s.backlog.Store(0)
	ctx, cancel := context.WithTimeout(s.closing, backlogTimeout)
	defer cancel()
	_ = s.cfg.AwaitApplied(ctx, entry.Index-2*s.batchSize) // after a timeout Raft simply continues
}
