package expiry

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/lease"
)

// harness runs a Keeper and stands in for Raft and the state machine. It applies each proposal to a
// real lease table after a configurable delay.
type harness struct {
	t         testing.TB
	keeper    *Keeper
	stop      func()
	proposing sync.WaitGroup // counts the goroutines that complete proposals

	mu         sync.Mutex // guards what follows
	table      lease.Table
	next       lease.Entry
	delay      time.Duration // from proposal to outcome
	failing    bool          // if set, proposals fail and are not applied
	proposed   []proposedExpire
	others     []proposedOther
	pending    int // proposals without an outcome
	maxPending int
}

type proposedExpire struct {
	lease.Expire
	at time.Time
}

type proposedOther struct {
	lease.Command
	at time.Time
}

const harnessTerm = 3

// newHarness starts a keeper that runs until the test ends. Call it inside a synctest bubble.
func newHarness(t testing.TB) *harness {
	b := &harness{t: t, next: lease.Entry{Index: 100, Term: harnessTerm}}
	ctx, cancel := context.WithCancel(context.Background())
	b.keeper = New(nil, b.propose, nil)
	var running sync.WaitGroup
	b.stop = func() { cancel(); running.Wait(); b.proposing.Wait() }
	t.Cleanup(b.stop)
	b.keeper.Begin(harnessTerm, b.table.Snapshot())
	running.Go(func() { b.keeper.RunClock(ctx) })
	running.Go(func() { b.keeper.Run(ctx) })
	return b
}

func (b *harness) propose(c lease.Command, done func(bool)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if e, ok := c.(lease.Expire); ok {
		b.proposed = append(b.proposed, proposedExpire{e, time.Now()})
	} else {
		b.others = append(b.others, proposedOther{c, time.Now()})
	}
	b.pending++
	b.maxPending = max(b.maxPending, b.pending)
	delay, failing := b.delay, b.failing
	b.proposing.Go(func() {
		time.Sleep(delay)
		if !failing {
			b.apply(c)
		}
		b.mu.Lock()
		b.pending--
		b.mu.Unlock()
		done(!failing)
	})
}

// apply applies a command immediately and passes the result to the keeper.
func (b *harness) apply(c lease.Command) lease.Result {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.next.Index++
	r := b.table.Apply(b.next, c)
	b.keeper.Observe(r)
	return r
}

func (b *harness) acquire(name string, ttl time.Duration) *lease.Grant {
	b.t.Helper()
	r := b.apply(lease.Acquire{Name: name, Holder: "h", RequestID: fmt.Sprint(b.next.Index), TTL: ttl})
	if r.Err != nil {
		b.t.Fatalf("acquire %s: %v", name, r.Err)
	}
	return r.Lease.Grant
}

func (b *harness) renew(name string, g *lease.Grant, ttl time.Duration) error {
	return b.apply(lease.Renew{Name: name, Holder: g.Holder, Token: g.Token, TTL: ttl}).Err
}

// proposals returns when Expire entries for the name were proposed.
func (b *harness) proposals(name string) []time.Time {
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	var times []time.Time
	for _, p := range b.proposed {
		if p.Name == name {
			times = append(times, p.at)
		}
	}
	return times
}

// wantExpireAt fails the test unless exactly one Expire for the name was proposed, at the given time.
func (b *harness) wantExpireAt(name string, want time.Time) {
	b.t.Helper()
	got := b.proposals(name)
	if len(got) != 1 || !got[0].Equal(want) {
		b.t.Errorf("the expiry of %s was proposed at %v, want once, at %v", name, got, want)
	}
}

// get returns the named lease, or nil if it is free.
func (b *harness) get(name string) *lease.Lease {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.table.Get(name)
}

func (b *harness) held(name string) bool { return b.get(name) != nil }
