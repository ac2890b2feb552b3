package leaseserver

import (
	"bytes"
	"fmt"
	"net/http"
	"time"
)

// This file has the experiments in which time matters: the stages expiry, replay, race and failover.
//
// A stall must never cause a failure. An expiry counts as early only if the response that shows it
// arrived before the deadline, and as late only after a number of polls.

const (
	short = 2 * time.Second // the TTL of grants that are meant to expire
	// lateness is how long after its TTL a grant may still be held. It is more than the rule allows.
	lateness = 3 * time.Second
	// rounding allows for a solution that computes with whole milliseconds.
	rounding = 10 * time.Millisecond
	// blindSpot is the longest time before a deadline in which the check may fail to see the lease.
	// The mistakes that the experiments look for end a grant earlier than that.
	blindSpot = 700 * time.Millisecond
)

// awaitExpiry polls a lease until the grant g has expired, and returns the response that shows it.
// advice is the likely mistake if the grant does not expire.
func (t *trial) awaitExpiry(g reply, advice string) (free reply, lastHeld time.Time) {
	var r reply
	expired := t.within(g.to.ttl()+lateness, func() bool {
		if r = t.ask(get(g.to.Name)); r.shows(g) {
			lastHeld = r.sent
		}
		return r.isFree()
	})
	if t.tell(r); !expired {
		t.fail(ruleExpires, fmt.Sprintf("%s's grant has a TTL of %v and was not renewed again, but it does not expire.", g.Holder, g.to.ttl()), advice)
	}
	return r, lastHeld
}

// expiry says when a grant must expire, and what the likely mistakes are if it does not.
type expiry struct {
	notBefore   time.Time
	rule        int // the rule that an early expiry breaks
	early, late string
}

func (t *trial) expectExpiry(g reply, e expiry) {
	free, lastHeld := t.awaitExpiry(g, e.late)
	t.checkNotEarly(g, free, lastHeld, e)
}

// checkNotEarly checks the results of awaitExpiry.
func (t *trial) checkNotEarly(g, free reply, lastHeld time.Time, e expiry) {
	if early := e.notBefore.Sub(free.received); early > rounding {
		t.fail(e.rule, fmt.Sprintf("%s's grant expired at least %v too early.", g.Holder, early.Round(rounding)), e.early)
	}
	if e.notBefore.Sub(lastHeld) > blindSpot {
		t.inconclusive("the lease could not be read shortly before its deadline")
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
		t.fail(ruleNeverEarly, "The renew arrived within the TTL, so it must succeed.", "")
	}
	return renewed
}

func plainExpiry(t *trial) {
	t.begin()
	g := t.grant("alice", "jobs", short)
	t.expectExpiry(g, expiry{
		g.deadline(), ruleNeverEarly, "Check the unit of the TTL, and the time at which your timer starts.",
		"In expireLeases, the leader must notice that the TTL has passed, and propose a command that ends the grant.",
	})
	t.expect(renew(g), "lease_lost", ruleCurrentToken, "The grant has expired, so a renew must fail with errLost.")
	t.grant("bob", "jobs", long)
}

func renewalPostponesExpiry(t *trial) {
	t.begin()
	g := t.grant("alice", "jobs", short)
	t.sleepUntil(g.sent.Add(short * 6 / 10))
	renewed := t.tell(t.renewInTime(g))
	free, lastHeld := t.awaitExpiry(g, "A grant without a renewal does expire. So either the renew stops the timer without starting "+
		"a new one, or Apply refuses your expire command after a renewal. Check that the command has every field that Apply compares.")
	advice := "A renew must restart the TTL. Either the timer of the acquire is still running, or the new timer is too short."
	if g.deadline().Sub(free.received) > rounding {
		advice = "It ended even before the deadline of the acquire, so the renew shortened it. A renew request contains no TTL, " +
			"so the new timer must use the TTL that is stored with the grant."
	}
	t.checkNotEarly(g, free, lastHeld, expiry{notBefore: renewed.deadline(), rule: ruleNeverEarly, early: advice})
}

// surplusRenewals sends renews that must not make a grant last longer: many in quick succession,
// and then some that are refused.
func surplusRenewals(t *trial) {
	const renewals = 12
	t.begin()
	g := t.grant("alice", "jobs", short)
	latest := g
	for range renewals {
		latest = t.renewInTime(latest)
	}
	t.notef("alice", "renews %q %d times in quick succession → ok", "jobs", renewals)
	t.awaitExpiry(g, "A grant does expire after one renewal, so each renew probably adds a TTL to the old deadline. "+
		"The new deadline is one TTL after the renew.")

	t.forget()
	g = t.grant("alice", "mail", short/2)
	otherToken := renew(g)
	otherToken.Token += 1000
	t.notef("clients", "keep sending renews that are refused: bob with alice's token, and alice with a wrong token")
	var r reply
	expired := t.within(g.to.ttl()+lateness, func() bool {
		for _, q := range []request{renew(g).by("bob"), otherToken} {
			if r = t.ask(q); r.ok() {
				t.tell(r)
				t.fail(ruleCurrentToken, "The renew does not have the token and the holder of the current grant, so it must be refused.", "")
			}
		}
		r = t.ask(get("mail"))
		return r.isFree()
	})
	if t.tell(r); !expired {
		t.fail(ruleExpires, fmt.Sprintf("alice's grant has a TTL of %v and no renew succeeded, but it does not expire.", g.to.ttl()),
			"A renew that is refused must not restart the TTL, so check the token and the holder before you change anything.")
	}
}

func timerOfEarlierGrant(t *trial) {
	t.begin()
	old := t.grant("alice", "jobs", short)
	t.sleepUntil(old.sent.Add(short / 4)) // Let a solution that scans the table see the grant.
	if !t.do(release(old)).ok() {
		t.beforeDeadline(old)
		t.fail(ruleNeverEarly, "The release arrived within the TTL, so it must succeed.", "")
	}
	g := t.grant("alice", "jobs", long)
	t.sleepUntil(old.received.Add(short))
	t.within(time.Second, func() bool { return !t.ask(get("jobs")).shows(g) })
	t.expectHeld(g, ruleNeverEarly, "The timer of alice's first grant ended her second grant. A timer must belong to one grant, "+
		"not only to the name of the lease.")
}

// replayAfterExpiry replays, within microseconds, two acquires that were seconds apart. The second
// acquire is then refused, unless the log says that the first grant expired.
func replayAfterExpiry(t *trial) {
	n1, _, _ := t.begin()
	t.awaitExpiry(t.grant("alice", "jobs", short/2), "The stage expiry explains this.")
	g := t.grant("bob", "jobs", long)
	t.restartAll()
	t.elect(n1)
	t.writeSpareWithAnyToken()
	if t.do(get("jobs")).shows(g) {
		return
	}
	const (
		what = "bob's grant was lost when the nodes applied the log again."
		why  = "The log does not say that alice's grant expired. "
		fix  = " Only the leader should watch the clock, and it should end a grant by proposing a command."
	)
	switch changes, stays := t.probeTable(); {
	case changes:
		t.fail(ruleDeterministic, what, why+"A timer on the node removes leases from the table outside Apply. The replay is faster "+
			"than that timer, so bob's acquire found the lease held."+fix)
	case stays:
		t.fail(ruleDeterministic, what, why+"Your Apply probably reads the clock to decide whether a grant has expired. In the replay "+
			"the two acquires are only microseconds apart, so bob's acquire found the lease held."+fix)
	}
	t.fail(ruleDeterministic, what, why+"Either your Apply compares a deadline with the current time, or a timer changes the table directly."+fix)
}

// probeTable tells a timer that changes the table from a clock inside Apply, which look the same to
// clients. It compares the leader's snapshots before and after a TTL in which nothing is committed.
// Both results are false if the snapshots allow no conclusion.
func (t *trial) probeTable() (changes, stays bool) {
	const name = "probe"
	g := t.ask(acquire("dave", name, short))
	t.network.hold(entries)
	before := t.snapshot(t.leader)
	if !g.ok() {
		return false, false
	}
	t.beforeDeadline(g)
	if !bytes.Contains(before, []byte(name)) {
		return false, false
	}
	t.sleepUntil(g.received.Add(short))
	stays = true
	for range 4 {
		t.sleepUntil(time.Now().Add(400 * time.Millisecond))
		after := t.snapshot(t.leader)
		if !bytes.Contains(after, []byte(name)) {
			t.notef("check", "stops all commits for one TTL: another lease still disappears from %s's snapshot", t.leader)
			return true, false
		}
		stays = stays && bytes.Equal(before, after)
	}
	if stays {
		t.notef("check", "stops all commits for one TTL: %s's snapshot does not change, so no timer edits the table", t.leader)
	}
	return false, stays
}

// renewalRacesExpiry keeps a renewal uncommitted until the old deadline has passed, so that the
// leader appends an expiry behind it.
func renewalRacesExpiry(t *trial) {
	const ttl = 3 * time.Second
	n1, _, _ := t.begin()
	g := t.grant("alice", "jobs", ttl)
	t.sleepUntil(g.sent.Add(ttl * 3 / 4))
	before := t.stats(n1).LastIndex
	t.network.hold(entries)
	t.notef("network", "delays n1's log entries, so nothing can be committed")
	pending := t.sendLater(n1, renew(g))
	t.await("the renewal is delayed", func() bool { return t.network.isHolding() || len(pending) > 0 })
	t.beforeDeadline(g)
	t.sleepUntil(g.received.Add(ttl))
	// A solution may hold back the expiry while a renewal is in flight, so the entry need not appear.
	if t.within(time.Second, func() bool { return t.stats(n1).LastIndex >= before+2 }) {
		t.notef(n1, "reaches the old deadline, and appends another entry behind the renewal")
	}
	t.network.heal()
	t.notef("network", "delivers the entries")
	renewed := t.receive(pending)
	if renewed.status == http.StatusGone || renewed.status == http.StatusGatewayTimeout {
		t.excuse() // alice was promised nothing.
		return
	}
	if !renewed.ok() {
		t.failUnusable(renewed)
	}
	t.writeSpare()
	t.expectExpiry(g, expiry{
		renewed.deadline(), ruleNeverEarly,
		"The leader decided on the expiry before it had applied the renewal, and Apply then executed both. An expire command must " +
			"say which grant and which renewal it was measured from, and Apply must ignore it if there was a renewal in between.",
		"After Apply has ignored an outdated expire command, the leader must still run a timer for the renewal.",
	})
}

// newGrantRacesExpiry keeps a release and the next acquire uncommitted until the deadline of the
// first grant has passed, so that the leader appends an expiry behind them.
func newGrantRacesExpiry(t *trial) {
	const ttl = 3 * time.Second
	n1, _, _ := t.begin()
	old := t.grant("alice", "jobs", ttl)
	t.sleepUntil(old.sent.Add(ttl / 2))
	before := t.stats(n1).LastIndex
	appended := func(count uint64) func() bool {
		return func() bool { return t.stats(n1).LastIndex >= before+count }
	}
	t.network.hold(entries)
	t.notef("network", "delays n1's log entries, so nothing can be committed")
	releasing := t.sendLater(n1, release(old))
	t.await("the release is delayed", func() bool { return appended(1)() || len(releasing) > 0 })
	t.beforeDeadline(old)
	acquiring := t.sendLater(n1, acquire("alice", "jobs", long))
	// A solution may handle one request at a time, or hold back the expiry, so neither entry need appear.
	if t.within(ttl/6, appended(2)) {
		t.beforeDeadline(old)
	}
	t.sleepUntil(old.received.Add(ttl))
	if t.within(time.Second, appended(3)) {
		t.notef(n1, "reaches the deadline of the first grant, and appends another entry behind the acquire")
	}
	t.network.heal()
	t.notef("network", "delivers the entries")
	t.receive(releasing)
	g := t.receive(acquiring)
	if g.status == http.StatusConflict || g.status == http.StatusGatewayTimeout {
		t.excuse() // alice was promised nothing.
		return
	}
	if !g.ok() {
		t.failUnusable(g)
	}
	t.writeSpare()
	t.expectHeld(g, ruleNeverEarly, "The leader decided to expire alice's first grant, and Apply ended her second grant instead. An expire "+
		"command must say which grant and which renewal it was measured from. A count of renewals that starts again with each "+
		"grant is not enough, so compare the token too.")
}

const noInheritedTimers = "Grants do expire without a failover, so the new leader starts no timers for the grants that it inherits. " +
	"When a node becomes the leader, it must start a timer for every lease in the table, including leases that are granted by entries that it applies later."

// leaderCrashes leaves the cluster without a leader until the old deadline has passed.
func leaderCrashes(t *trial) {
	n1, n2, _ := t.begin()
	g := t.grant("alice", "jobs", short)
	t.awaitReplication()
	t.kill(n1)
	t.beforeDeadline(g)
	t.notef(n1, "is killed; without a leader, alice cannot renew")
	t.sleepUntil(g.sent.Add(short))
	notBefore := time.Now().Add(short)
	t.elect(n2)
	t.writeSpare()
	t.expectExpiry(g, expiry{
		notBefore, ruleFailover,
		"The new leader does not restart the TTLs: it uses a deadline from before its election, or treats a missing deadline as one " +
			"that has passed. It must count a full TTL from the time at which it became the leader.",
		noInheritedTimers,
	})
}

// leaderReturns elects a node that still has the timers of its earlier term.
func leaderReturns(t *trial) {
	n1, n2, _ := t.begin()
	g := t.grant("alice", "jobs", short)
	t.sleepUntil(g.sent.Add(short / 8)) // Let a solution that scans the table see the grant.
	t.awaitReplication()
	t.elect(n2)
	t.sleepUntil(g.sent.Add(short * 6 / 10))
	t.awaitReplication()
	notBefore := time.Now().Add(short)
	t.elect(n1)
	t.beforeDeadline(g)
	t.expectExpiry(g, expiry{
		notBefore, ruleFailover,
		"n1 still used a timer from its earlier term as the leader. Discard all timers when the term changes.",
		"A node that is elected a second time must start its timers again.",
	})
}

// expiryAfterRestore lets a node that restored a snapshot expire a grant on nodes that did not.
func expiryAfterRestore(t *trial) {
	n1, n2, _ := t.begin()
	old := t.grant("alice", "jobs", short)
	renewed := t.tell(t.renewInTime(old)) // A count of renewals is now no longer zero.
	t.snapshot(n1)
	t.beforeDeadline(renewed)
	t.notef(n1, "takes a snapshot; n2 and n3 have only their logs")
	t.restartAll()
	t.elect(n1)
	t.writeSpare()
	t.awaitExpiry(old, "Grants do expire after a failover, so the leader starts no timers for the leases that come from Restore.")
	g := t.grant("bob", "jobs", long)
	t.awaitReplication()
	t.elect(n2)
	t.writeSpareWithAnyToken()
	t.expectHeld(g, ruleDeterministic, "n1 and n2 applied the same entries with different results. Only n1 started from a snapshot, so "+
		"the snapshot omits a field on which the expire command depends, such as the index or the number of the last renewal.")
}
