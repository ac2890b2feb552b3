package cluster

import (
	"slices"
	"sync/atomic"
	"time"

	"leasehold/internal/overload"
	"leasehold/lease"
)

// The leader refuses some commands without writing them to the log. It does so at two moments:
//
//   - Before a command joins the proposer's queue, admit refuses it if the queue is too slow for the
//     command's priority. bulk.go does the same for large commands.
//   - Just before a batch goes to Raft, markRefused makes the checks that need the table as it will be
//     when each command is applied.
//
// Priorities decide only who joins the queue. Nothing overtakes in the queue, so a lookup still follows
// every earlier acquire, and its result is final.

// burstWait is the longest wait in the queue that work without the highest priority may cause. It is
// below enqueueTimeout, so that a renewal finds room in time.
const burstWait = 400 * time.Millisecond

// holdersRoom is the part of a batch that a lasting flood leaves free, so that a renewal fits into the
// next batch.
const holdersRoom = maxBatch / 8

// priority says how early a command gives way under overload.
type priority int

const (
	// newWork is refused first.
	newWork priority = iota
	// followUp is a request with which a client learns the outcome of earlier work, or keeps its
	// position as a waiter. It is served during a flood of new work, but cannot fill the queue either.
	followUp
	// essential is always admitted: a holder's renewal or release, a revoke, or a command of the leader.
	essential
)

func priorityOf(t *lease.Table, c lease.Command) priority {
	switch c := c.(type) {
	case nil: // the barrier of a lookup
		return followUp
	case lease.Write:
		return newWork
	case lease.Acquire:
		isReclaim := c.Reclaim || c.ReclaimToken != 0
		if isReclaim || t.IsRetry(c) {
			return followUp
		}
		return newWork
	case lease.Renew:
		return holderPriority(t, c.Holder, lease.Renewal{Name: c.Name, Token: c.Token})
	case lease.RenewMany:
		return holderPriority(t, c.Holder, c.Renewals...)
	case lease.Release:
		return holderPriority(t, c.Holder, lease.Renewal{Name: c.Name, Token: c.Token})
	}
	return essential
}

func holderPriority(t *lease.Table, holder string, grants ...lease.Renewal) priority {
	for _, named := range grants {
		if g := t.Get(named.Name).Live(named.Token); g != nil && g.Holder == holder {
			return essential
		}
	}
	return followUp
}

// admit returns errOverloaded if the command must give way to more important work.
func (pr *proposer) admit(c lease.Command) error {
	queued := int64(len(pr.queue)) + pr.load.blocked.Load()
	if pr.load.gate.IsStrict() {
		queued += holdersRoom
	}
	fullBatches := queued / maxBatch
	if fullBatches == 0 { // The command fits into the next batch, and a smaller batch would be no faster.
		return nil
	}
	batchesAhead := fullBatches + 1 // One more batch is being committed.
	wait := time.Duration(batchesAhead * pr.load.lastBatch.Load())

	var p priority
	pr.node.machine.View(func(t *lease.Table) { p = priorityOf(t, c) })
	switch {
	case p == essential:
	case p == followUp && (fullBatches == 1 || wait <= burstWait):
	case p == newWork && pr.load.gate.Admits(wait):
	default:
		return errOverloaded
	}
	return nil
}

var errOverloaded error = &Unavailable{overload.Code, "the leader receives more requests than it can commit, and serves the holders of leases first"}

// load is what the proposer knows about how fast its queue moves.
type load struct {
	gate    overload.Gate
	bulk    bulk
	blocked atomic.Int64 // number of proposals that wait for room in the queue
	batches atomic.Int64 // number of batches that have ended
	// lastBatch is how long the latest batch took, as a time.Duration. It is 0 if that batch left the
	// queue empty, because its speed says little about a later burst.
	lastBatch atomic.Int64
}

func newLoad() load { return load{gate: overload.Gate{BurstWait: burstWait}} }

func (pr *proposer) noteBatch(took time.Duration) {
	isQueueEmpty := len(pr.queue) == 0
	pr.load.bulk.noteBatch(took, isQueueEmpty)
	if isQueueEmpty {
		took = 0
	}
	pr.load.lastBatch.Store(int64(took))
	pr.load.batches.Add(1)
}

// markRefused sets the field refused of each proposal that must stay out of the log. The reason is a
// condition that fails (conditions.go), a limit (limits.go) or overload (bulk.go).
func (pr *proposer) markRefused(batch []*proposal) {
	pr.node.machine.View(func(t *lease.Table) {
		pr.load.bulk.dropOverdue(t, batch)
		checks := newBatchChecks(&pr.node.cfg, t, batch)
		for _, p := range batch {
			if p.command != nil && p.refused == nil && pr.checkTerm(p.term) == nil { // Other proposals are not appended anyway.
				p.refused = checks.accept(p.command)
			}
		}
	})
}

// batchChecks checks each command of a batch against the table and against the commands that it has
// accepted before.
type batchChecks struct {
	cfg      *Config
	table    *lease.Table
	renewed  renewedGrants   // nil if the batch has no conditional renewal
	forecast *lease.Forecast // nil if the batch cannot exceed a limit
}

func newBatchChecks(cfg *Config, t *lease.Table, batch []*proposal) batchChecks {
	checks := batchChecks{cfg: cfg, table: t}
	if slices.ContainsFunc(batch, func(p *proposal) bool { return isConditional(p.command) }) {
		checks.renewed = renewedGrants{}
	}
	if !cfg.fitsInWorstCase(t.Usage(), batch) {
		checks.forecast = t.Forecast()
	}
	return checks
}

// accept returns nil if the command may enter the log, and then counts it in later checks.
func (checks batchChecks) accept(c lease.Command) error {
	if isConditional(c) && checks.renewed.conflicts(checks.table, c.(lease.Renew)) {
		return errRenewalConflict
	}
	if write, ok := c.(lease.Write); ok {
		if err := checks.table.RequireToken(write); err != nil {
			return err
		}
	}
	if checks.forecast != nil {
		if err := checks.cfg.checkGrowth(checks.forecast, c); err != nil {
			return err
		}
		checks.forecast.Add(c)
	}
	if checks.renewed != nil {
		checks.renewed.add(c)
	}
	return nil
}
