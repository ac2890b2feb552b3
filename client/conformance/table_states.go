package conformance

import (
	"slices"
	"time"
)

// This file has the tables that combine each state of a lease with a release, with the response to a
// renewal, and with the passing of time.

// reaction is the time that a client gets to act on a response.
const reaction = 300 * time.Millisecond

// renewalTimes checks that each lease is renewed according to its own TTL, and not after its release.
func renewalTimes(t *table) {
	const ttl = 4 * shortTTL // long enough to tell a third from a half on a busy machine
	t.open(DefaultTimeout)
	t.hold(longTTL)
	kept := t.hold(ttl)
	limit := time.Now().Add(ttl * 9 / 20)
	t.hold(longTTL)

	g := t.hold(shortTTL)
	g.release()
	t.linger(shortTTL / 8) // for a renewal that was sent before the release
	before := len(t.attempts(g.renewals()))
	t.linger(shortTTL)
	t.mustStay(g, released)
	t.require(len(t.attempts(g.renewals())) == before, RenewsReleased)

	t.sleep(time.Until(limit))
	t.focus(kept.name)
	sent := t.attempts(kept.renewals())
	t.require(len(sent) > 0 && sent[0].at.Before(limit), RenewsSlowly)
}

// racingRelease lets a release and a renewal overlap, in both orders.
func racingRelease(t *table) {
	t.open(DefaultTimeout)
	g := t.hold(shortTTL)
	t.releaseDuringRenewal(g, t.withhold(g.renewals()))
	for _, result := range []rule{gone, broken} {
		g = t.hold(shortTTL)
		gate := make(chan struct{})
		t.intercept(g.renewals(), gated(result, gate))
		t.releaseDuringRenewal(g, func() { close(gate) })
	}

	// A driver need not read the state during a release. But a client that sets the state only
	// afterwards sends the renewal that is due meanwhile, and takes the 410 for a loss.
	g = t.hold(shortTTL)
	start := t.latestStart(g)
	t.sleep(time.Until(start.Add(shortTTL / 4)))
	deliver := t.withhold(g.releases())
	c := call{g.releases(), g}
	id := t.begin(c)
	if time.Since(start) > shortTTL/3 {
		t.missf("the release began only after the renewal was due")
	}
	t.linger(shortTTL / 4)
	deliver()
	t.finish(c, id)
}

// releaseDuringRenewal releases a grant, and only then delivers the result of its renewal.
func (t *table) releaseDuringRenewal(g grant, deliver func()) {
	t.awaitFault(t.network, "renewal")
	t.release(g)
	deliver()
	t.linger(reaction)
	t.mustStay(g, released)
}

// release releases a grant whose renewals fail. The grant may expire first, because a client may wait
// for its renewal before it sends the release.
func (t *table) release(g grant) {
	g.releaseEnded()
	t.mustStay(g, released)
	t.require(len(t.attempts(g.releases())) > 0, NotReleased)
}

// lateConfirmation lets the client see a 200 just after the deadline. It does not read the state
// before, because reading it may be what makes a client record the loss.
func lateConfirmation(t *table) {
	t.open(DefaultTimeout)
	g := t.hold(shortTTL)
	deliver := t.withhold(g.renewals())
	t.mustIgnoreConfirmation(g, deliver)

	// A client whose attempts end at the deadline sees a late response only after a pause.
	paused := t.hold(shortTTL)
	deliver = t.withhold(paused.renewals())
	t.awaitFault(t.network, "renewal")
	paused.pauseClient()
	t.linger(reaction) // the signal takes effect asynchronously
	deliver()
	t.mustIgnoreConfirmation(paused, paused.resumeClient)
	t.mustStay(g, lost)
}

// mustIgnoreConfirmation calls reveal after the deadline of a grant, and checks that the loss is final.
func (t *table) mustIgnoreConfirmation(g grant, reveal func()) {
	deadline := t.latestStart(g).Add(validity(shortTTL))
	t.sleep(time.Until(deadline) + 50*time.Millisecond)
	reveal()
	if late := time.Since(deadline); late > shortTTL/8 {
		t.missf("the renewal was confirmed only %v after the deadline", late.Round(time.Millisecond))
	}
	t.linger(reaction)
	t.require(!believesHeld(g.state()), Revived)
	g.expectLoss()
	g.releaseEnded()
	t.mustStay(g, lost)
}

// repeatedPauses repeats the race of pausedClient at the deadlines of many leases. Nothing outside the
// client can decide which of its threads runs first, but a state that relies on a timer must win every race.
func repeatedPauses(t *table) {
	const leases, interval = 20, 250 * time.Millisecond
	t.open(DefaultTimeout)
	var grants []grant
	for i := range leases {
		grants = append(grants, t.hold(shortTTL+time.Duration(i)*interval))
	}
	t.network.cutOff()
	deadline := func(g grant) time.Time { return t.latestStart(g).Add(validity(g.ttl())) }
	slices.SortFunc(grants, func(a, b grant) int { return deadline(a).Compare(deadline(b)) })
	t.sleep(time.Until(deadline(grants[0])) - shortTTL/8)
	for _, g := range grants {
		g.pauseClient()
		t.sleep(time.Until(deadline(g)) + interval/8) // a client may round its times
		id := t.driver.send(command{Op: "state", Of: g.id})
		g.resumeClient()
		t.require(!believesHeld(g.stateFrom(id)), NoMargin)
	}
}

// uncertainLease tries each event that an uncertain lease can meet before its deadline: a renewal
// that is overdue, a confirmation, a 410 and a release.
func uncertainLease(t *table) {
	t.open(DefaultTimeout)
	g := t.hold(shortTTL)
	t.linger(reaction)
	g.pauseClient()
	t.sleep(time.Until(t.latestStart(g).Add(shortTTL / 2)))
	g.resumeClient()
	g.mustLast(0, ruleRenew)
	g.release()

	g = t.holdUntilUncertain()
	t.network.heal()
	g.mustLast(0, ruleRenew)
	g.release()

	g = t.holdUntilUncertain()
	t.intercept(g.renewals(), gone)
	t.awaitFault(t.network, "renewal")
	g.expectLossWithin(lateness, "A 410 ends a lease immediately.")
	t.mustStay(g, lost)

	g = t.holdUntilUncertain()
	t.release(g)
	t.linger(shortTTL/2 + reaction)
	t.mustStay(g, released)
}

func (t *table) holdUntilUncertain() grant {
	g := t.hold(shortTTL)
	t.intercept(g.renewals(), unavailable)
	t.awaitFault(t.network, "renewal") // an earlier renewal may still move the start
	t.sleep(time.Until(t.latestStart(g).Add(shortTTL / 2)))
	state := g.state()
	t.require(state != held, NotUncertain)
	t.require(state == uncertain, GaveUp)
	return g
}

// stateTimes checks that no state begins too early, and that the loss is reported on time although an
// attempt begins to hang just before the deadline. cutOff checks that no state begins too late.
func stateTimes(t *table) {
	const ttl = 2 * shortTTL
	t.open(3 * time.Second) // the retries of a renewal must outlast the client's timeout
	t.mustCountFirstRenewal()

	called := time.Now()
	g := t.hold(ttl)
	hangsFrom := t.latestStart(g).Add(validity(ttl) - ttl/10)
	t.intercept(g.renewals(), func(r request) fate {
		if r.at.After(hangsFrom) {
			return silence(r)
		}
		return unavailable(r)
	})

	// stateBefore reads the state shortly before a part of the TTL has passed.
	stateBefore := func(limit time.Duration) (state string, inTime bool) {
		t.sleep(time.Until(called.Add(limit - ttl/16)))
		state = g.state()
		if time.Since(called) >= limit {
			t.missf("the state could not be read within %v of the acquire", limit)
			return state, false
		}
		return state, true
	}
	if state, inTime := stateBefore(ttl / 2); inTime {
		t.require(believesHeld(state), GaveUp)
		t.require(state == held, EarlyUncertain)
	}
	if state, inTime := stateBefore(validity(ttl)); inTime {
		t.require(believesHeld(state), GaveUp)
	}
	t.mustReportLossOnTime(g)
}

// mustReportLossOnTime waits for the deadline of a grant whose renewals all fail.
func (t *table) mustReportLossOnTime(g grant) {
	deadline := t.latestStart(g).Add(validity(g.ttl()))
	g.expectLossWithin(time.Until(deadline)+lateness, "Report a loss at the deadline.")
	if time.Since(deadline) > lateness {
		t.missf("the report of the loss was read too late to show whether it was on time")
	}
	t.mustStay(g, lost)
}

// mustCountFirstRenewal checks that a renewal restarts the TTL of a lease that is still held.
func (t *table) mustCountFirstRenewal() {
	g := t.hold(shortTTL)
	half := t.latestStart(g).Add(shortTTL / 2)
	t.awaitRenewal(g)
	t.linger(reaction)
	t.sleep(time.Until(half))
	t.require(g.state() == held, StaysUncertain)
	g.release()
}
