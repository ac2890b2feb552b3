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
//   - When a request arrives, admit refuses new work that would wait too long in the proposer's
//     queue. Renewals, releases and the leader's own commands are never new work.
//   - Just before a batch goes to Raft, refusals makes the checks that need the table as it will be
//     when each command is applied.
//
// A request that is admitted joins the one queue immediately, and nothing overtakes it there. So a
// lookup still follows every earlier acquire, and its result is final.

// burstWait is the longest wait in the queue that new work may cause. It is below enqueueTimeout, so
// that a renewal finds room in time.
const burstWait = 400 * time.Millisecond

// load is what the proposer knows about how fast its queue moves.
type load struct {
	gate      overload.Gate
	blocked   atomic.Int64 // number of proposals that wait for room in the queue
	lastBatch atomic.Int64 // how long the latest batch took to commit, as a time.Duration
}

func newLoad() load { return load{gate: overload.Gate{BurstWait: burstWait}} }

func (l *load) noteBatch(took time.Duration) { l.lastBatch.Store(int64(took)) }

// admit returns an error if the leader is too overloaded to accept new work. Work that fits into the
// next batch is admitted however slow the cluster is, because a smaller batch would not be faster.
func (pr *proposer) admit() error {
	fullBatches := (int64(len(pr.queue)) + pr.load.blocked.Load()) / maxBatch
	if fullBatches == 0 {
		return nil
	}
	batchesAhead := fullBatches + 1 // One more batch is being committed.
	if pr.load.gate.Admits(time.Duration(batchesAhead * pr.load.lastBatch.Load())) {
		return nil
	}
	return overloadedError()
}

// admitAcquire is admit for an acquire. The retry of a waiter is not new work, and a refusal could
// cost the waiter its position.
func (pr *proposer) admitAcquire(c lease.Acquire) error {
	err := pr.admit()
	if err != nil {
		pr.node.machine.View(func(t *lease.Table) {
			if t.Waiting(c.Name, c.Holder, c.RequestID) != nil {
				err = nil
			}
		})
	}
	return err
}

func overloadedError() error {
	return &Unavailable{overload.Code, "the leader receives more requests than it can commit, and serves the holders of leases first"}
}

// refusals returns, for each proposal of a batch, the reason why it must stay out of the log, or
// nil. The reason is a condition that fails (conditions.go) or a limit (limits.go).
func (pr *proposer) refusals(batch []*proposal) []error {
	refused := make([]error, len(batch))
	pr.node.machine.View(func(t *lease.Table) {
		checks := newBatchChecks(&pr.node.cfg, t, batch)
		for i, p := range batch {
			if p.command != nil && pr.checkTerm(p.term) == nil { // Other proposals are not appended anyway.
				refused[i] = checks.accept(p.command)
			}
		}
	})
	return refused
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
