package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"leasehold/httpapi/wire"
)

// This file has the scenarios in which the cluster is healthy and the client does not wait.

func hold(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, shortTTL)
	if l := t.lease(job); l.TTLMillis != shortTTL.Milliseconds() {
		t.violatef(WrongTTL, "The command asked for a TTL of %v, but the grant has ttl_ms %d.", shortTTL, l.TTLMillis)
	}
	// This lease ends early, so that its renewal loop and its timers have time to report a false loss.
	early := d.hold("jobs/brief", shortTTL)
	early.release()
	early.release()
	g.mustLast(3*shortTTL, ruleRenew)
	early.mustReportNothing("A release is not a loss.")
	// A correct client sends about nine renewals, and perhaps copies of them to each node.
	if n := len(d.network.sent("renew")); n > 100 {
		t.violatef(RenewsFast, "The client sent %d renewals in three TTLs. %s", n, ruleRenew)
	}
	g.release()
}

func refusals(t *trial) {
	d := t.startDriver(command{})
	t.rivalHolds("taken")
	cooling := t.rivalAcquires(wire.AcquireRequest{Name: "cooling", LockDelayMillis: time.Minute.Milliseconds()})
	t.revoke(cooling.Name, cooling.Token)

	r := d.expectError(d.acquire("taken", shortTTL, 0), "NotAcquired", "a rival holds the lease")
	if r.Code != "held" || r.Holder != rivalHolder {
		t.violatef(WrongError, "The error must have the code \"held\" and the holder %q from the server's response, but the driver wrote %s.", rivalHolder, r.line)
	}
	r = d.expectError(d.acquire("cooling", shortTTL, 0), "NotAcquired", "the lease is in its lock delay")
	if r.Code != "cooling" {
		t.violatef(WrongError, "The error must have the code \"cooling\" from the server's response, but the driver wrote %s.", r.line)
	}
	d.expectError(d.acquire("not a name", shortTTL, 0), "InvalidArgument", "a name must not contain spaces")

	t.linger(time.Second)
	refused := make(map[string]bool)
	for _, r := range d.network.sent("acquire") {
		if r.status != http.StatusConflict && r.status != http.StatusBadRequest {
			continue
		}
		if refused[r.name] {
			t.focus(r.name)
			t.violatef(RetriedRefusal, "The client repeated the acquire of %q after the status %d. A refusal is the result of the call, so do not retry it.", r.name, r.status)
		}
		refused[r.name] = true
	}
}

// revoke holds several leases, so that it also covers clients that renew them in one request.
func revoke(t *trial) {
	// The loss must come from the refused renewal, after a third of the TTL, and not from the
	// deadline. The TTL is long enough to tell the two apart on a busy machine.
	const ttl = 2 * shortTTL
	const rule = `When a renewal is refused with 410, the lease is lost immediately, and the "detail" of the response says why.`
	d := t.startDriver(command{})
	var grants []grant
	for i := range 5 {
		grants = append(grants, d.hold(fmt.Sprintf("jobs/%d", i), ttl))
	}
	victim := grants[2]
	t.revoke(victim.name, victim.token)
	r := victim.expectLossWithin(ttl*3/4, rule)
	refused := 0
	for _, renewal := range d.network.sent("renew") {
		if renewal.status == http.StatusGone && renewal.answered {
			refused++
		}
	}
	if refused > len(d.network.proxies) { // a client may send a copy of a renewal to each node
		t.violatef(SilentLoss, "The client reported the loss only after %d renewals had been refused. %s", refused, rule)
	}
	if !strings.Contains(r.Message, revokeReason) {
		t.violatef(NoReason, "The message of the loss must contain the operator's reason, %q, but the driver wrote %s. %s", revokeReason, r.line, rule)
	}
	victim.mustBeLostBeforeRival("A lease is lost as soon as the server refuses to renew it.")
	duration := ttl * 3 / 4 // beyond the first deadline
	for _, g := range grants {
		if g != victim {
			g.mustLast(duration, "The loss of one lease must not affect the others.")
			duration = 0
		}
	}
	victim.releaseEnded()
	if state := victim.state(); state != lost {
		t.violatef(WrongState, "The program released %s after its loss, and the client then said that it is %s. %s", victim.name, state, ruleLossIsFinal)
	}
	victim.mustReportNothing("Report each loss only once.")

	unnoticed := d.hold("jobs/unnoticed", longTTL)
	t.revoke(unnoticed.name, unnoticed.token)
	unnoticed.releaseEnded()
}

func cutOff(t *trial) {
	d := t.startDriver(command{})
	// A missing margin shows only if the acquire and a reading of the state together take less time
	// than the margin. After a miss, the margin is therefore wider, and the client has warmed up.
	ttl := shortTTL << t.attempt
	if t.attempt > 0 {
		d.hold("jobs/warm-up", longTTL).release()
	}
	called := time.Now()
	r := d.next(d.acquire(job, ttl, 0))
	// Every confirmed request was sent between the call and the cut.
	d.network.cutOff()
	cut := time.Now()
	g := d.accept(r)
	heldAfterHalf := readStateWhileCutOff(g, cut)
	g.mustBeLostByDeadline(cut, called.Add(ttl), "A client must give up its lease when the TTL, less a margin, has passed since it sent the last successful request, even while a renewal is still in flight.")
	if heldAfterHalf {
		t.violatef(NotUncertain, "The client said that %s is held, although no renewal had been confirmed for half of the TTL. From then on the state is uncertain, so that the program begins no new work.", job)
	}
	g.expectLossWithin(shortTTL/2, "Report the loss at the deadline, even while a renewal is still in flight.")
	d.network.heal()
	t.sleep(time.Second)
	g.state() // fails if the loss was not final
}

// readStateWhileCutOff reads the state repeatedly until three quarters of the TTL have passed since
// the cut, and reports whether it was still held after half of the TTL.
//
// It fails a client whose state waits for a renewal. A slow reply alone does not prove that, because
// the machine may have stalled. The client therefore passes if even one reply arrives while a
// renewal hangs, which cannot happen if it holds a lock during the request.
func readStateWhileCutOff(g grant, cut time.Time) (heldAfterHalf bool) {
	t, n, ttl := g.d.t, g.d.network, g.ttl()
	// A client takes its lock before the proxy sees the renewal. A read between those two moments
	// would block until the deadline without counting as evidence, so the first read comes later.
	t.poll(time.Until(cut.Add(ttl/2)), func() bool { return len(n.sentSince("renew", cut)) > 0 })
	var waited time.Duration
	independent, readAfterHalf := false, false
	for asked := cut; asked.Sub(cut) < ttl*3/4; {
		hanging := slices.IndexFunc(n.sentSince("renew", cut), func(r request) bool { return r.ended == 0 })
		asked = time.Now()
		if state := g.state(); asked.Sub(cut) >= ttl/2 && time.Since(cut) < ttl*9/10 {
			readAfterHalf, heldAfterHalf = true, heldAfterHalf || state == held
		}
		took := time.Since(asked)
		t.sleep(100 * time.Millisecond) // also lets the proxy notice a connection that was closed before the reply
		if hanging >= 0 {
			waited = max(waited, took)
			independent = independent || n.sentSince("renew", cut)[hanging].ended == 0
		}
	}
	if !independent && waited > ttl/8 {
		t.violatef(StateBlocks, "Reading the state of %s took %v, and never returned while a renewal was in flight. Do not hold a lock during a request, because the program must learn in time that its lease is uncertain.", g.name, waited.Round(time.Millisecond))
	}
	if !readAfterHalf {
		t.missf("the state could not be read while it should have been uncertain")
	}
	return heldAfterHalf
}

// A client that counts from a slow response is caught if the delay exceeds the time that the suite
// needs to read the state. slowResponse does that even on a busy machine. The shorter delay is for
// a client that abandons an attempt before such a response arrives. It comes first, because a
// failure without a retry is easier to understand.
const slowResponse = 1200 * time.Millisecond

var responseDelays = []time.Duration{400 * time.Millisecond, slowResponse}

func slowAcquire(t *trial) {
	d := t.startDriver(command{})
	for i, delay := range responseDelays {
		d.network.inject("the response to the next acquire is slow", once(func(r request) bool { return r.succeeded("acquire") }, fate{delay: delay}))
		r := d.next(d.acquire(fmt.Sprintf("jobs/%d", i), shortTTL, 0))
		if delay == slowResponse && r.Error == "OutcomeUnknown" {
			continue // level 1 requires no retry
		}
		d.mustHaveType(r, "acquired")
		d.network.cutOff()
		d.confirm(r).mustCountFromSend(delay)
		d.network.heal()
	}
}

func slowRenewal(t *trial) {
	d := t.startDriver(command{})
	for i, delay := range responseDelays {
		g := d.hold(fmt.Sprintf("jobs/%d", i), shortTTL)
		renewed := false
		d.network.inject("the response to the next renewal is slow, and then the client is cut off", func(r request) fate {
			switch {
			case renewed:
				return fate{swallow: true}
			case r.succeeded("renew"):
				renewed = true
				return fate{delay: delay}
			}
			return fate{}
		})
		t.awaitFault(d.network, "renewal")
		g.mustCountFromSend(delay)
		d.network.heal()
	}
}

func pausedClient(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, shortTTL)
	d.network.cutOff()
	g.pauseClient()
	rival := t.rivalWaits(job)
	// The command is in the pipe when the process resumes, so it races with the client's timers.
	id := d.send(command{Op: "state", Of: g.id})
	g.resumeClient()
	g.mustBeLost(g.stateFrom(id), rival.Token, "Compare the deadline with a monotonic clock whenever the state is read, because a timer may not have fired yet.")
	g.expectLoss()
}

func blocked(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, shortTTL)
	const duration = shortTTL + 2*time.Second
	id := d.send(command{Op: "block", Of: g.id, ForMillis: duration.Milliseconds()})
	state := g.stateFrom(id)
	switch {
	case d.renewsWhileBlocked:
		g.mustLast(0, "The driver declared renews_while_blocked, so renewals must not depend on the program's thread or event loop.")
	case believesHeld(state):
		t.failf("The program was blocked for longer than the TTL, and the client then said that %s is %s. Timers do not fire in a blocked event loop, so read the clock whenever the state is read. If the client renews on another thread, declare renews_while_blocked.", job, state)
	default:
		g.expectLoss()
		g.mustBeLostBeforeRival("A loss is final.")
	}
}

func closeClient(t *trial) {
	d := t.startDriver(command{})
	grants := []grant{d.hold("jobs/a", longTTL), d.hold("jobs/b", longTTL)}
	d.expect(d.send(command{Op: "close"}), "done")
	for _, g := range grants {
		g.mustBeReleased("The driver reported that the client was closed")
		if state := g.state(); believesHeld(state) {
			t.violatef(WrongState, "Closing the client has released %s, but the client still says that it is %s. %s", g.name, state, ruleEndFirst)
		}
	}
	d.expectExit()
}

func exitWithoutClose(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, shortTTL)
	g.mustLast(shortTTL/2, ruleRenew)
	d.expectExit()
	t.rivalWaits(job)
}
