package expiry

import (
	"context"
	"fmt"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/lease"
)

// harness runs a Keeper and stands in for Raft and the state machine. It applies each proposal to a
// real lease table after a configurable delay. Exercise 4 shows its messages to students, and derives the
// broken rule from their words.
type harness struct {
	t         testing.TB
	logf      func(format string, args ...any)
	begun     time.Time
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

func (p proposedExpire) String() string {
	return fmt.Sprintf("the Expire of %s for the timer of entry %d", p.Name, p.Renewal)
}

type proposedOther struct {
	lease.Command
	at time.Time
}

func (p proposedOther) String() string { return fmt.Sprintf("%T%+v at %v", p.Command, p.Command, p.at) }

const harnessTerm = 3

// newHarness starts a keeper that runs until the test ends. Call it inside a synctest bubble.
func newHarness(t testing.TB) *harness {
	b := &harness{t: t, logf: t.Logf, begun: time.Now(), next: lease.Entry{Index: 100, Term: harnessTerm}}
	b.lead(New(nil, b.propose, nil))
	return b
}

// lead begins a leadership with a new keeper. The previous keeper must have been stopped.
func (b *harness) lead(k *Keeper) {
	ctx, cancel := context.WithCancel(context.Background())
	b.keeper = k
	var running sync.WaitGroup
	b.stop = func() { cancel(); running.Wait(); b.proposing.Wait() }
	b.t.Cleanup(b.stop)
	b.keeper.Begin(b.next.Term, b.table.Snapshot())
	running.Go(func() { b.keeper.RunClock(ctx) })
	running.Go(func() { b.keeper.Run(ctx) })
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
	b.logEntry(c, r)
	b.keeper.Observe(r)
	return r
}

func (b *harness) logEntry(c lease.Command, r lease.Result) {
	const lastLogged = 200 // some tests apply many thousands of entries
	if r.Entry.Index > lastLogged {
		return
	}
	if len(r.Each) > 0 {
		for _, item := range r.Each {
			b.logEntry(c, item)
		}
		return
	}
	if lead, ok := c.(lease.Lead); ok {
		b.logf("entry %d at %v: %s becomes the leader", r.Entry.Index, time.Since(b.begun), lead.Node)
		return
	}
	outcome := string(r.Lease.State())
	if r.Err != nil {
		outcome = "refused: " + r.Err.Error()
	} else if r.Waiter != nil && len(r.Events) > 0 {
		outcome = string(r.Events[0].Kind)
	} else if r.Lease.State() == lease.Held {
		outcome = fmt.Sprintf("held with token %d, TTL %v", r.Lease.Grant.Token, r.Lease.Grant.TTL)
	}
	b.logf("entry %d at %v: %s %s → %s", r.Entry.Index, time.Since(b.begun), reflect.TypeOf(c).Name(), r.Name, outcome)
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
	b.wantOnceAt("the expiry of "+name, b.proposals(name), want)
}

// wantTimerToEndAt is like wantExpireAt for the TTL or lock delay of l. It ignores an Expire for an
// outdated timer, which the table refuses, so that a missed renewal is not reported as an early expiry.
func (b *harness) wantTimerToEndAt(l *lease.Lease, want time.Time) {
	b.t.Helper()
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	var got []time.Time
	if l.Grant == nil {
		for _, p := range b.others {
			if c, ok := p.Command.(lease.Reopen); ok && c.Name == l.Name {
				got = append(got, p.at)
			}
		}
		b.wantOnceAt("the end of the lock delay of "+l.Name, got, want)
		return
	}
	for _, p := range b.proposed {
		if p.Name == l.Name && p.Renewal == l.Grant.Renewal {
			got = append(got, p.at)
		}
	}
	b.wantOnceAt(fmt.Sprintf("the expiry of %s for the timer of entry %d", l.Name, l.Grant.Renewal), got, want)
}

func (b *harness) wantOnceAt(what string, got []time.Time, want time.Time) {
	b.t.Helper()
	switch due := want.Sub(b.begun); {
	case len(got) == 0:
		b.t.Errorf("%s was due at %v, but was never proposed", what, due)
	case got[0].Before(want):
		b.t.Errorf("%s was due at %v, but was proposed %v early", what, due, want.Sub(got[0]))
	case got[0].After(want):
		b.t.Errorf("%s was due at %v, but was proposed %v late", what, due, got[0].Sub(want))
	case len(got) > 1:
		b.t.Errorf("%s was proposed %d times, want once", what, len(got))
	}
}

// get returns the named lease, or nil if it is free.
func (b *harness) get(name string) *lease.Lease {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.table.Get(name)
}

func (b *harness) held(name string) bool { return b.get(name) != nil }
