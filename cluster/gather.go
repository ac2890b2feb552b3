package cluster

import (
	"context"
	"iter"
	"slices"
	"time"

	"leasehold/lease"
)

// This file decides which of the queued proposals form the proposer's next batch. Usually that is
// everything in the queue. Only waiters, groups and conditions need the special cases here.

// commitDelay is how long the proposer delays a batch that only adds waiters. See takeBatch.
const commitDelay = 2 * time.Millisecond

// batches iterates over the batches of queued proposals until ctx ends. It takes a batch from the queue
// only when the loop has finished with the previous batch.
func (pr *proposer) batches(ctx context.Context) iter.Seq[[]*proposal] {
	return func(yield func([]*proposal) bool) {
		for {
			var rest []*proposal
			select {
			case first := <-pr.queue:
				rest = pr.takeBatch(first)
			case <-ctx.Done():
				return
			}
			dequeuedAt := time.Now()
			for len(rest) > 0 {
				var batch []*proposal
				batch, rest = pr.splitBatch(rest, dequeuedAt) // Usually, rest is now empty; see conditions.go.
				if !yield(batch) {
					return
				}
			}
			pr.noteBatch(time.Since(dequeuedAt))
		}
	}
}

// takeBatch returns the first proposal together with the proposals that are queued behind it.
//
// A batch that only adds waiters to held leases is delayed by up to commitDelay. No client notices
// that delay, because a waiter gets its response from a later entry. The order of the proposals
// does not change, and any other proposal ends the delay immediately, including an expiry or a
// barrier.
//
// The delay helps when clients take turns with one lease. Client A releases the lease, which passes
// to client B, and A sends its next acquire. Soon afterwards, B releases the lease. A's acquire and
// B's release then share a commit, so each change of holder costs one commit instead of two.
func (pr *proposer) takeBatch(first *proposal) []*proposal {
	batch := pr.appendQueued(pr.take(nil, first))
	if slices.ContainsFunc(batch, pr.isUrgent) {
		return batch
	}
	delay := time.NewTimer(commitDelay)
	defer delay.Stop()
	for !pr.isFull(batch) {
		select {
		case p := <-pr.queue:
			if batch = pr.take(batch, p); pr.isUrgent(p) {
				return pr.appendQueued(batch)
			}
		case <-delay.C:
			return batch
		}
	}
	return batch
}

// take appends a proposal that has left the queue to a batch.
func (pr *proposer) take(batch []*proposal, p *proposal) []*proposal {
	pr.load.bulk.take(p)
	return append(batch, p)
}

func (pr *proposer) isFull(batch []*proposal) bool {
	return len(batch) == maxBatch || pr.load.bulk.isBatchFull()
}

// isUrgent reports whether a proposal does anything other than add a waiter to a lease. The table
// is up to date, because the previous batch has been applied.
func (pr *proposer) isUrgent(p *proposal) bool {
	newWaiter := false
	if c, ok := p.command.(lease.Acquire); ok && c.Wait > 0 {
		pr.node.machine.View(func(t *lease.Table) { _, newWaiter = t.Adds(c) })
	}
	return !newWaiter
}

// appendQueued moves proposals from the queue to a batch, which must not be empty. The proposals of
// one call of Node.Batch form a group. If only part of a group has been queued so far, appendQueued
// waits for the rest. That takes microseconds, whereas a proposal that misses this batch waits for
// a whole fsync.
func (pr *proposer) appendQueued(batch []*proposal) []*proposal {
	for !pr.isFull(batch) {
		group := batch[len(batch)-1].group
		// Check the group before the queue. Otherwise the group's last proposals could arrive
		// between the two checks, and miss this batch.
		complete := group.isComplete()
		select {
		case p := <-pr.queue:
			batch = pr.take(batch, p)
			continue
		default:
		}
		if complete {
			return batch
		}
		select {
		case p := <-pr.queue:
			batch = pr.take(batch, p)
		case <-group.complete:
		}
	}
	return batch
}
