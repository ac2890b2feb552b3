package expiry

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"leasehold/lease"
)

// This test runs a random mix of acquires, renewals in flight, releases and failing proposals against
// a model that records only the deadline of each renewal. No Expire may be proposed early, late, or
// while the same Expire is in flight, and every lease that is not renewed must end.
func TestKeeper_Model(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		steps := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) modelStep {
			return modelStep{
				what: rapid.IntRange(0, 6).Draw(t, "what"),
				name: fmt.Sprint(rapid.IntRange(0, 3).Draw(t, "name")),
				ttl:  time.Duration(rapid.IntRange(1, 40).Draw(t, "ttl")) * 10 * time.Millisecond,
				wait: time.Duration(rapid.IntRange(0, 25).Draw(t, "wait")) * 10 * time.Millisecond,
			}
		}), 1, 60).Draw(rt, "steps")
		finding := ""
		synctest.Test(t, func(t *testing.T) { finding = runModel(t, rt, steps) })
		if finding != "" { // fail outside the bubble, so that rapid can shrink the input
			rt.Fatal(finding)
		}
	})
}

type modelStep struct {
	what      int
	name      string
	ttl, wait time.Duration
}

// runModel executes the steps. It describes the first violation, or returns "" if there is none.
func runModel(t *testing.T, rt *rapid.T, steps []modelStep) string {
	b := newHarness(t)
	b.logf = rt.Logf // prints only the case that fails
	b.delay = 3 * time.Millisecond
	due := make(map[uint64]time.Time)      // deadlines, by the log index of the renewal
	inFlight := make(map[string][]func())  // functions that finish the renewals in flight, by lease name
	released := make(map[uint64]time.Time) // when the last renewal in flight finished, by token
	note := func(r lease.Result) {
		if r.Err == nil && r.Lease != nil {
			due[r.Lease.Grant.Renewal] = time.Now().Add(r.Lease.Grant.TTL)
		}
	}
	finishRenewals := func(name string) {
		for _, finish := range inFlight[name] {
			finish()
		}
		if held := b.get(name); held != nil && len(inFlight[name]) > 0 {
			released[held.Grant.Token] = time.Now()
		}
		delete(inFlight, name)
	}
	for i, s := range steps {
		synctest.Wait()
		held := b.get(s.name)
		switch {
		case s.what == 0 || held == nil:
			finishRenewals(s.name)
			b.keeper.ProposeIfDue(s.name)
			note(b.apply(lease.Acquire{Name: s.name, Holder: "h", RequestID: fmt.Sprint(i), TTL: s.ttl}))
		case s.what == 1:
			note(b.apply(lease.Renew{Name: s.name, Holder: "h", Token: held.Grant.Token}))
		case s.what == 2:
			note(b.apply(lease.Renew{Name: s.name, Holder: "h", Token: held.Grant.Token, TTL: s.ttl}))
		case s.what == 3:
			b.apply(lease.Release{Name: s.name, Holder: "h", Token: held.Grant.Token})
			finishRenewals(s.name)
		case s.what == 4:
			inFlight[s.name] = append(inFlight[s.name], b.keeper.Renewing(lease.Renewal{Name: s.name, Token: held.Grant.Token}))
		case s.what == 5:
			finishRenewals(s.name)
		case s.what == 6:
			b.mu.Lock()
			b.failing = !b.failing
			b.mu.Unlock()
		}
		time.Sleep(s.wait)
	}
	synctest.Wait()
	for name := range inFlight {
		finishRenewals(name)
	}
	b.mu.Lock()
	b.failing = false
	b.mu.Unlock()
	time.Sleep(2 * time.Second)
	b.stop()

	if left := b.table.Len(); left != 0 {
		return fmt.Sprintf("%d leases never ended", left)
	}
	if len(b.keeper.leases) != 0 || b.keeper.deadlines.Len() != 0 || b.keeper.inFlight != 0 {
		return fmt.Sprintf("the keeper still holds %d names, %d deadlines, %d expiries", len(b.keeper.leases), b.keeper.deadlines.Len(), b.keeper.inFlight)
	}
	last := make(map[uint64]time.Time)
	for _, p := range b.proposed {
		deadline, known := due[p.Renewal]
		if !known {
			return fmt.Sprintf("%+v refers to an unknown renewal", p)
		}
		if p.at.Before(deadline) {
			return fmt.Sprintf("%+v was proposed %v early", p, deadline.Sub(p.at))
		}
		if again, twice := last[p.Renewal]; twice && p.at.Sub(again) < b.delay {
			return fmt.Sprintf("%+v was proposed twice within %v", p, p.at.Sub(again))
		}
		if _, twice := last[p.Renewal]; !twice {
			if free := released[p.Token]; free.After(deadline) {
				deadline = free
			}
			// After an earlier failure, the keeper may still be waiting for ProposalRetry.
			if late := p.at.Sub(deadline); late > ProposalRetry {
				return fmt.Sprintf("%+v was first proposed %v late", p, late)
			}
		}
		last[p.Renewal] = p.at
	}
	return ""
}
