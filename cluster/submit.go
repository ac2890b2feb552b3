package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
	"leasehold/lease"
)

const (
	// maxBatch bounds the entries that go to Raft, to disk and to a follower at once.
	maxBatch = 512
	// commitDelay is how long a batch that answers nobody waits for a proposal that does.
	commitDelay = 2 * time.Millisecond
)

// submitBatches passes the proposals in the queue to Raft, one batch at a time, until the
// node closes.
//
// What costs is not the entry but the flush to disk, so entries should share flushes. By
// itself Raft takes whatever is there when it has time, which under load is a few entries,
// and flushes them. Waiting for the outcome of one batch before the next is submitted makes
// batches large when there are many proposals, and costs nothing when there are few. Two or
// four batches under way were no faster. The price is paid on slow links, where a batch waits
// for a round trip.
func (n *Node) submitBatches() {
	for {
		select {
		case p := <-n.queue:
			for rest := n.takeBatch(p); len(rest) > 0; {
				var batch []*proposal
				batch, rest = splitAtReclaim(rest)
				select {
				case <-n.submit(batch):
				case <-n.closing.Done(): // Raft may have stopped without an answer
					return
				}
			}
		case <-n.closing.Done():
			return
		}
	}
}

// takeBatch makes a batch of the first proposal and those behind it in the queue.
//
// An acquire that only joins the queue of its lease is not answered by its own entry, but by a
// later one, so it can wait for that. Where clients take turns, the last holder's new acquire and
// the next holder's release then share a commit, and a turn takes one instead of two. The order
// stays, and any other proposal ends the delay at once, also an expiry or the barrier of confirmAll.
func (n *Node) takeBatch(first *proposal) []*proposal {
	batch := n.appendQueued([]*proposal{first})
	if slices.ContainsFunc(batch, n.isUrgent) {
		return batch
	}
	delay := time.NewTimer(commitDelay)
	defer delay.Stop()
	for len(batch) < maxBatch {
		select {
		case p := <-n.queue:
			if batch = append(batch, p); n.isUrgent(p) {
				return n.appendQueued(batch)
			}
		case <-delay.C:
			return batch
		}
	}
	return batch
}

// isUrgent reports whether a proposal does anything but add a waiter to the queue of a lease. The
// table is current, since the batch before has been applied.
func (n *Node) isUrgent(p *proposal) bool {
	newWaiter := false
	if c, ok := p.command.(lease.Acquire); ok && c.Wait > 0 {
		n.machine.View(func(t *lease.Table) { _, newWaiter = t.Adds(c) })
	}
	return !newWaiter
}

// appendQueued moves proposals from the queue to a batch, which has one already. If a group is
// just being put there, it waits for the rest: that is a matter of microseconds, and the next
// batch is one of a flush to disk.
func (n *Node) appendQueued(batch []*proposal) []*proposal {
	for len(batch) < maxBatch {
		last := batch[len(batch)-1].group
		whole := last.isWhole() // before looking, or the rest could come in between
		select {
		case p := <-n.queue:
			batch = append(batch, p)
			continue
		default:
		}
		if whole {
			return batch
		}
		select {
		case p := <-n.queue:
			batch = append(batch, p)
		case <-last.whole:
		}
	}
	return batch
}

// submit passes a batch to Raft. The channel is closed when every outcome is known.
func (n *Node) submit(batch []*proposal) <-chan struct{} {
	done := make(chan struct{})
	if !n.shim.Go(func() { defer close(done); n.commit(batch) }) {
		for _, p := range batch {
			p.finish(lease.Result{}, fmt.Errorf("%w: %w", errNothing, raft.ErrRaftShutdown))
			n.proposals.leave()
		}
		close(done)
	}
	return done
}

// commit passes a batch to Raft, and finishes each proposal when its outcome is known.
func (n *Node) commit(batch []*proposal) {
	n.machine.View(func(t *lease.Table) { n.withhold(t, batch) })
	handed := time.Now()
	for i, future := range n.applyAll(batch) {
		p := batch[i]
		switch {
		case future != nil:
			p.await(future)
			if p.err == nil {
				n.cfg.Meter.Proposed(handed.Sub(p.made), time.Since(handed))
			}
		case p.overLimit != nil:
			p.finish(lease.Result{}, p.overLimit)
		case p.withheld:
			p.finish(lease.Result{}, n.withheldError(p))
		default:
			p.finish(lease.Result{}, n.stillLeads(p.term))
		}
		n.proposals.leave()
	}
}

// withhold marks the proposals of a batch that must stay out of the log: renewals that were overtaken
// (unrenewed.go) and commands that would exceed a limit (limits.go). It decides both in one pass,
// because a proposal that is withheld for one reason must not count for the other.
func (n *Node) withhold(t *lease.Table, batch []*proposal) {
	var renewed renewedGrants
	if slices.ContainsFunc(batch, isConditional) {
		renewed = renewedGrants{}
	}
	var forecast *lease.Forecast
	if !n.cfg.hasRoomForAny(t.Usage(), batch) {
		forecast = t.Forecast()
	}
	for _, p := range batch {
		p.withheld = isConditional(p) && renewed.overtake(t, p.command.(lease.Renew))
		if forecast != nil && p.command != nil && !p.withheld {
			n.checkLimits(forecast, p)
		}
		if renewed != nil && !p.withheld {
			renewed.add(p.command)
		}
	}
}

// applyAll returns a future for each proposal, or nil if the proposal has no command, is withheld,
// or is of a term in which this node no longer leads.
//
// Raft begins to write with what it finds, and the rest costs a second flush on every node. So
// nothing is done between the first Apply and the last that can be done before or after. Apply
// needs no timeout: Raft's queue has room for a batch, and the one before has left it.
func (n *Node) applyAll(batch []*proposal) []raft.ApplyFuture {
	entries := make([][]byte, len(batch))
	for i, p := range batch {
		if p.command != nil {
			entries[i] = fsm.EncodeCommand(n.commandForLog(p))
		}
	}
	futures := make([]raft.ApplyFuture, len(batch))
	for i, p := range batch {
		if p.command != nil && !p.withheld && n.stillLeads(p.term) == nil {
			futures[i] = n.shim.ApplyInTerm(p.term, entries[i])
		}
	}
	return futures
}
