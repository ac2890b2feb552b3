package cluster

import (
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
	// minBatchLimit is the lowest limit for the size of a batch. It fits the largest batch of a client.
	minBatchLimit = 5 * bulkyBatch
	// bulkWait is how long the queued bytes may take. A renewal waits for them and for the current batch.
	bulkWait = responseTimeout / 3
)

// bulk is what the proposer knows about the bytes in its queue. Any goroutine may use its fields.
type bulk struct {
	queued    atomic.Int64 // size of the proposals that are in the queue, or wait for room in it
	taken     atomic.Int64 // size of the proposals of the current batch that have not ended
	appended  atomic.Int64 // size of the proposals of the current batch that have ended after going to Raft
	limit     atomic.Int64 // number of bytes that can be committed within bulkWait; 0 if that is unknown
	refusedAt atomic.Pointer[time.Time]
}

// sizeOf returns the encoded size of a command, which is nil for a barrier.
func sizeOf(c lease.Command) int64 {
	if c == nil {
		return 0
	}
	return int64(len(fsm.EncodeCommand(c)))
}

// admitBytes returns errOverloaded if a large command must not join the queue.
func (pr *proposer) admitBytes(p *proposal) error {
	if p.size <= largeCommand {
		return nil
	}
	b := &pr.load.bulk
	limit, queued := b.limit.Load(), b.queued.Load()
	// A client's batch with nothing bulky ahead of it is accepted whole. Otherwise a single client could
	// be refused on account of its own bytes.
	if g := p.group; g != nil && (g.isAhead || queued+b.taken.Load() <= bulkyBatch) {
		g.isAhead = true
		return nil
	}
	if limit == 0 || queued < limit {
		return nil
	}
	var rank priority
	pr.node.machine.View(func(t *lease.Table) { rank = priorityOf(t, p.command) })
	followUpRoom := limit / 4
	if rank == essential || rank == followUp && queued < limit+followUpRoom {
		return nil
	}
	return b.refuse()
}

// refuse records that the queue is overloaded, and returns the error for a command.
func (b *bulk) refuse() error {
	b.refusedAt.Store(new(time.Now()))
	return errOverloaded
}

// take moves the bytes of a proposal from the queue to the current batch.
func (b *bulk) take(p *proposal) {
	b.taken.Add(p.size)
	b.queued.Add(-p.size)
}

// end is called just before a proposal of the current batch ends, and its client can send the next one.
func (b *bulk) end(p *proposal) {
	b.taken.Add(-p.size)
	if p.future != nil {
		b.appended.Add(p.size)
	}
}

func (b *bulk) isBatchFull() bool { return b.taken.Load() >= max(b.limit.Load(), minBatchLimit) }

// dropOverdue refuses the large commands whose clients have already been told that the outcome is unknown.
func (b *bulk) dropOverdue(t *lease.Table, batch []*proposal) {
	for _, p := range batch {
		isOverdue := p.size > largeCommand && time.Since(p.queued) >= responseTimeout
		if isOverdue && priorityOf(t, p.command) != essential {
			p.refused = b.refuse()
		}
	}
}

// noteBatch learns from the time that the current batch has taken. When an overload has ended, it
// forgets the limit, because the speed of one batch says little about a later burst.
func (b *bulk) noteBatch(took time.Duration, isQueueEmpty bool) {
	refusedAt := b.refusedAt.Load()
	isCalm := refusedAt == nil || time.Since(*refusedAt) > responseTimeout
	b.taken.Store(0) // A proposal that splitBatch refuses ends without a call of end.
	switch size := b.appended.Swap(0); {
	case isQueueEmpty && isCalm:
		b.limit.Store(0)
	case size > bulkyBatch:
		b.limit.Store(max(size*int64(bulkWait)/int64(max(took, 1)), bulkyBatch))
	}
}
