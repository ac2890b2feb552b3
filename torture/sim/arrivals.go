package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"leasehold/cluster"
	"leasehold/lease"
	"leasehold/torture/history"
)

// backend wraps a node for the HTTP API. For each renewal that reaches a leader, it records the
// remaining TTL of the grant.
type backend struct {
	*cluster.Node
	to *watcher
}

// longestStall limits a random delay between the API and the node, for renewals that change a value
// or a TTL. The delay imitates a busy leader; without it, no virtual time would pass there.
const longestStall = 100 * time.Millisecond

func (b *backend) Renew(ctx context.Context, c lease.Renew) (cluster.Outcome, error) {
	if (c.Value != nil || c.TTL != 0) && rand.IntN(4) == 0 {
		time.Sleep(rand.N(longestStall))
	}
	arrival, seen := b.arrival(ctx, lease.Renewal{Name: c.Name, Token: c.Token})
	o, err := b.Node.Renew(ctx, c)
	if seen {
		arrival.Index = entryOf(o, err)
		b.to.log.Add(arrival)
	}
	return o, err
}

func (b *backend) RenewMany(ctx context.Context, c lease.RenewMany) (lease.Entry, []cluster.Answer, error) {
	var all []history.Arrival
	for _, one := range c.Renewals {
		if arrival, seen := b.arrival(ctx, one); seen {
			all = append(all, arrival)
		}
	}
	entry, each, err := b.Node.RenewMany(ctx, c)
	for _, arrival := range all {
		arrival.Index = entry.Index
		b.to.log.Add(arrival)
	}
	return entry, each, err
}

func (b *backend) Batch(ctx context.Context, commands []lease.Command) ([]cluster.Answer, error) {
	arrivals := make(map[int]history.Arrival)
	for i, c := range commands {
		if c, renews := c.(lease.Renew); renews {
			if arrival, seen := b.arrival(ctx, lease.Renewal{Name: c.Name, Token: c.Token}); seen {
				arrivals[i] = arrival
			}
		}
	}
	results, err := b.Node.Batch(ctx, commands)
	for i, arrival := range arrivals {
		if err == nil {
			arrival.Index = entryOf(results[i].Outcome, results[i].Err)
		}
		b.to.log.Add(arrival)
	}
	return results, err
}

// arrival looks up the grant that a renewal refers to. It returns false if this node is not the
// leader or the grant is not live.
func (b *backend) arrival(ctx context.Context, r lease.Renewal) (history.Arrival, bool) {
	view, read, err := b.Lease(ctx, r.Name, cluster.Stale)
	_, term := b.Leader()
	if err != nil || view.Remaining <= 0 || view.Lease.Live(r.Token) == nil || read.Leader.ID != b.ID() {
		return history.Arrival{}, false
	}
	return history.Arrival{At: b.to.log.Now(), Node: b.ID(), Term: term, Name: r.Name, Token: r.Token, Left: view.Remaining}, true
}

// entryOf returns the index of the log entry that produced an outcome or a refusal, or 0 if there
// is no such entry.
func entryOf(o cluster.Outcome, err error) uint64 {
	if refusal, ok := errors.AsType[*cluster.Refusal](err); ok {
		return refusal.Result.Entry.Index
	}
	if err != nil {
		return 0
	}
	return o.Result.Entry.Index
}
