package cluster

import (
	"slices"
	"sync/atomic"
	"time"

	"leasehold/fsm"
	"leasehold/lease"
)

// A batch of small commands takes about as long as a single command, so admit counts batches. But a
// batch of large values can occupy a slow link for seconds, and renewals would wait behind it. So the
// proposer also counts bytes:
//
//   - It refuses a large command while the queued bytes would take too long.
//   - It cannot know that time when a burst begins. So it limits the size of each batch, and drops the
//     large commands for which no client waits any more.
//
// Essential commands are never refused or dropped.

const (
	// largeCommand is the encoded size above which a command counts as large.
	largeCommand = 256
	// bulkyBatch is the size above which a batch counts as bulky.
	bulkyBatch = maxBatch * largeCommand
	// safeBatch is the size that a batch may have on any link. It fits the largest batch of a client.
	safeBatch = 5 * bulkyBatch
	// bulkWait is how long the queued bytes may take. A renewal may wait for two such batches.
	bulkWait = responseTimeout * 2 / 5
)

// bulk is what the proposer knows about the bytes in its queue.
type bulk struct {
	queued atomic.Int64 // size of the proposals that are in the queue, or wait for room in it
	limit  atomic.Int64 // number of bytes that can be committed within bulkWait; 0 if that is unknown
	taken  int64        // size of the current batch; only the proposer's goroutine uses it
}

// sizeOf returns the encoded size of a command, which is nil for a barrier.
func sizeOf(c lease.Command) int64 {
	if c == nil {
		return 0
	}
	return int64(len(fsm.EncodeCommand(c)))
}

// admitBytes returns errOverloaded if a large command must not join the queue. A client's batch is
// checked only once, because it would otherwise be refused on account of its own bytes.
func (pr *proposer) admitBytes(p *proposal) error {
	if p.size <= largeCommand || p.group != nil && p.group.hasRoom {
		return nil
	}
	limit, queued := pr.load.bulk.limit.Load(), pr.load.bulk.queued.Load()
	if limit == 0 || queued < limit {
		if p.group != nil {
			p.group.hasRoom = true
		}
		return nil
	}
	var rank priority
	pr.node.machine.View(func(t *lease.Table) { rank = priorityOf(t, p.command) })
	if rank == essential || rank == followUp && queued < limit+limit/4 {
		return nil
	}
	return errOverloaded
}

// take moves the bytes of a proposal from the queue to the current batch.
func (b *bulk) take(p *proposal) {
	b.queued.Add(-p.size)
	b.taken += p.size
}

func (b *bulk) isBatchFull() bool { return b.taken >= max(b.limit.Load(), safeBatch) }

// noteBatch learns from the time that the current batch has taken. A leader that has caught up forgets the limit,
// because the speed of one batch says little about a later burst.
func (b *bulk) noteBatch(batch []*proposal, took time.Duration, isQueueEmpty bool) {
	wasDropped := func(p *proposal) bool { return p.refused == errOverloaded }
	switch {
	case slices.ContainsFunc(batch, wasDropped): // The time says nothing about the dropped bytes.
	case isQueueEmpty:
		b.limit.Store(0)
	case b.taken > bulkyBatch:
		b.limit.Store(max(b.taken*int64(bulkWait)/int64(max(took, 1)), bulkyBatch))
	}
	b.taken = 0
}

// dropOverdue refuses the large commands whose clients have already been told that the outcome is unknown.
func dropOverdue(t *lease.Table, batch []*proposal) {
	for _, p := range batch {
		isOverdue := p.size > largeCommand && time.Since(p.queued) >= responseTimeout
		if isOverdue && priorityOf(t, p.command) != essential {
			p.refused = errOverloaded
		}
	}
}
