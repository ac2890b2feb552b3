package leaseserver

import (
	"fmt"
	"time"

	"leasehold/torture/history"
)

// This file measures when a grant expires.
//
// A stall must never cause a failure. An expiry counts as early only if the response that shows it
// arrived before the deadline, and as late only after several polls that were sent after the limit.

const (
	short = 2 * time.Second // the TTL of most grants that are meant to expire
	// medium is long enough that twice this TTL is too late, and is not a whole number of seconds.
	medium = 4800 * time.Millisecond
	// lateness is how long after its TTL the rules allow a grant to be held.
	lateness = 2 * time.Second
	// grace is how much longer the check waits.
	grace = time.Second
	// rounding allows for a solution that computes with whole milliseconds.
	rounding = 10 * time.Millisecond
	// blindSpot is the longest time before a deadline in which the check may fail to see the lease.
	// The mistakes that the experiments look for end a grant earlier than that.
	blindSpot = 700 * time.Millisecond
)

// expiry says when a grant must expire, and what the likely mistakes are if it does not.
type expiry struct {
	notBefore   time.Time
	rule        int    // the rule that an early expiry breaks
	early, late string // the hints for an early and for a late expiry
}

// afterTTL returns the expiry of the grant that r has made or renewed.
func afterTTL(r reply, early, late string) expiry {
	return expiry{r.deadline(), ruleNeverEarly, early, late}
}

// sighting is the result of watching a grant.
type sighting struct {
	grant    reply
	last     reply     // the last response about the lease
	ended    bool      // whether that response shows that the grant has ended
	lastHeld time.Time // when the last get that showed the grant was sent
}

// watch polls a lease until the grant g has ended or is overdue. The TTL must have started by now.
// look returns the response to a get, or to a successful acquire.
func (t *trial) watch(g reply, look func() reply) sighting {
	s := sighting{grant: g}
	hasEnded := func() bool {
		if s.last = look(); s.last.shows(g) {
			s.lastHeld = s.last.sent
		}
		return s.last.isFree() || s.last.to.kind == history.Acquire
	}
	s.ended = t.before(time.Now().Add(g.to.ttl()+lateness+grace), hasEnded) || t.within(3*pollInterval, hasEnded)
	t.tell(s.last)
	return s
}

// watchFrom is like watch, with gets. Until start it polls rarely, because each get may cost a write
// on three nodes.
func (t *trial) watchFrom(start time.Time, g reply) sighting {
	return t.watch(g, func() reply {
		t.sleepUntil(time.Now().Add(min(time.Until(start), time.Second/2)))
		return t.ask(get(g.to.Name))
	})
}

// checkExpiry fails unless a grant has expired at the right time.
func (t *trial) checkExpiry(s sighting, e expiry) {
	if !s.ended {
		t.failLate(s.grant, e.late)
	}
	t.checkNotEarly(s.grant, s.last, e)
	if e.notBefore.Sub(s.lastHeld) > blindSpot {
		t.inconclusive("the lease could not be read shortly before its deadline")
	}
}

// checkNotEarly takes a response that shows that the grant g has ended.
func (t *trial) checkNotEarly(g, ended reply, e expiry) {
	if early := e.notBefore.Sub(ended.received); early > rounding {
		t.fail(e.rule, fmt.Sprintf("%s's grant expired at least %v too early.", g.Holder, early.Round(rounding)), e.early)
	}
}

func (t *trial) failLate(g reply, hint string) {
	t.fail(ruleExpires, fmt.Sprintf("%s's grant of %q has a TTL of %v and was not renewed again, but it did not expire in time.",
		g.Holder, g.to.Name, g.to.ttl()), hint)
}

func (t *trial) expectExpiry(g reply, e expiry) {
	t.checkExpiry(t.watchFrom(e.notBefore.Add(-blindSpot), g), e)
}

// expectSilentExpiry sends nothing until the grant g is overdue, and then q, which must find the lease free.
func (t *trial) expectSilentExpiry(g reply, q request, hint string) {
	t.idle(g.to.ttl() + lateness + grace)
	r := t.do(q)
	wasGranted := q.kind == history.Acquire && r.ok()
	if foundFree := wasGranted || r.isFree() || r.Code == "lease_lost"; !foundFree {
		t.failLate(g, hint)
	}
}

// awaitExpiry waits until the grant g has expired, and does not check whether that was too early.
func (t *trial) awaitExpiry(g reply, hint string) {
	if !t.watchFrom(g.deadline(), g).ended {
		t.failLate(g, hint)
	}
}

// beforeDeadline ends the trial if the grant g may have expired by now.
func (t *trial) beforeDeadline(g reply) {
	if time.Until(g.deadline()) < rounding {
		t.inconclusive("a grant reached its deadline before the experiment was ready")
	}
}

// renewInTime renews a grant. g is the response to its acquire or to its latest renew.
func (t *trial) renewInTime(g reply) reply {
	renewed := t.ask(renew(g))
	if !renewed.shows(g) {
		t.tell(renewed)
		t.beforeDeadline(g)
		t.fail(ruleNeverEarly, "The renew arrived within the TTL, so it must succeed.",
			"The grant has probably expired too early. Every successful renew must restart the full TTL.")
	}
	return renewed
}
