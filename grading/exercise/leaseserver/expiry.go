package leaseserver

import (
	"fmt"
	"slices"
	"time"

	"leasehold/torture/history"
)

// This file has the stage expiry. The simplest experiments come first, so that a basic mistake gets a
// simple story. refusedRequests and successfulRequests run several scripts side by side.

const storedTTL = "A renew request contains no TTL, so the new timer must use the TTL that is stored with the grant."

func plainExpiry(t *trial) {
	t.begin()
	g := t.grant("alice", "jobs", short)
	s := t.watchFrom(g.sent, g)
	late := "In expireLeases, the leader must notice soon that the TTL has passed, and propose a command that ends the grant."
	if !s.ended && t.expiresWithoutGets() {
		t.notef("check", "has read %q all the time; a lease that nobody reads does expire", g.to.Name)
		late = "A get must not restart the TTL. Only an acquire or a renew that succeeds may do that."
	}
	t.checkExpiry(s, afterTTL(g, "Check the unit of the TTL, and the time at which your timer starts.", late))

	m := &model{name: "jobs", earlier: g}
	t.expectRefusals(*m)
	t.step(m, acquire("bob", m.name, long))
}

// expiresWithoutGets reports whether a grant that nobody reads expires before an older grant that
// is read repeatedly.
func (t *trial) expiresWithoutGets() bool {
	t.ask(acquire("dave", "read", short))
	g := t.ask(acquire("dave", "unread", short))
	if t.before(g.received.Add(short+lateness), func() bool { return t.ask(get("read")).isFree() }) {
		return false
	}
	return t.ask(get("unread")).isFree() && !t.ask(get("read")).isFree()
}

func renewalPostponesExpiry(t *trial) {
	t.begin()
	g := t.grant("alice", "jobs", short)
	t.sleepUntil(g.sent.Add(short * 6 / 10))
	renewed := t.tell(t.renewInTime(g))
	s := t.watchFrom(renewed.sent, g)
	early := "A renew must restart the TTL. Either the timer of the acquire is still running, or you compute a deadline that is too early."
	if g.deadline().Sub(s.last.received) > rounding {
		early = "It ended even before the deadline of the acquire, so the renew shortened it. " + storedTTL
	}
	t.checkExpiry(s, afterTTL(renewed, early, "A grant without a renewal does expire. So either the renew stops the timer without starting "+
		"a new one, or Apply refuses your expire command after a renewal. Check that the command has every field that Apply compares."))
	t.expectSecondGrantToExpire("jobs") // The renewal must end with its grant.
}

// otherLeases lets a grant expire between an earlier and a later deadline, while its holder uses other leases.
func otherLeases(t *trial) {
	const hint = "A single grant expires on time, so the leases disturb each other. Each grant needs a deadline of its own, " +
		"which no other lease moves, and a later deadline must not keep the leader from noticing an earlier one."
	t.begin()
	kept := t.grant("alice", "backup", long)
	t.grant("alice", "cache", short/4)
	renewed := t.tell(t.renewInTime(kept))
	t.sleepUntil(renewed.sent.Add(short / 4))                     // Let a solution that scans the table see the grant.
	g := t.grant("alice", "jobs", short*time.Duration(t.attempt)) // See keepRefusing.
	t.grant("alice", "mail", short/4)
	t.notef("alice", "keeps acquiring, renewing and releasing %q", "reports")
	var other reply
	t.expectExpiryDespite(g, afterTTL(g, hint, hint),
		func() reply { other = t.ask(acquire("alice", "reports", long)); return other },
		func() reply { return t.ask(renew(other)) },
		func() reply { return t.ask(release(other)) },
	)
	t.expectHeld(kept, ruleNeverEarly, "Only the grants whose own TTL has passed may expire. A renew must use the TTL of its own grant.")
}

// expectExpiryDespite is like expectExpiry, but sends the requests in rotation while it waits. If one
// of them restarts the TTL, the grant never expires.
func (t *trial) expectExpiryDespite(g reply, e expiry, requests ...func() reply) {
	const perPoll = 3
	sent := slices.Repeat([]time.Time{g.sent}, len(requests)) // when each request was last sent
	next := 0
	t.checkExpiry(t.watch(g, func() reply {
		// A slow solution cannot be read often enough beside the requests, so a repeated trial
		// pauses them shortly before the deadline.
		if left := time.Until(e.notBefore); t.attempt > 1 && 0 < left && left < short {
			return t.ask(get(g.to.Name))
		}
		for range min(perPoll, len(requests)) {
			r := requests[next]()
			if r.ok() && r.to.Name == g.to.Name && r.to.kind == history.Acquire {
				return r
			}
			sent[next] = r.sent
			next = (next + 1) % len(requests)
		}
		return t.ask(get(g.to.Name))
	}), e)
	if time.Since(sent[next]) >= g.to.ttl() {
		t.inconclusive("the requests could not be repeated within one TTL")
	}
}

// manyExpiries lets up to 300 grants reach their deadlines at the same time. A slow cluster makes
// fewer grants before that time.
func manyExpiries(t *trial) {
	const rounds, minRounds, perRound = 30, 5, 10
	t.begin()
	var sample []reply // one grant of each round
	deadline := time.Now().Add(3 * time.Second)
	for round := range rounds {
		ttl := max(time.Until(deadline), minTTL)
		if ttl == minTTL && round >= minRounds {
			break
		}
		grants := make([]reply, perRound)
		var clients []experiment
		for i := range grants {
			name := fmt.Sprint("jobs-", round*perRound+i+1)
			clients = append(clients, func(t *trial) { grants[i] = t.grant("alice", name, ttl) })
		}
		t.sideBySide(clients...)
		sample = append(sample, grants[perRound-1])
	}
	count := len(sample) * perRound
	t.notef("alice", "has acquired %d leases whose TTLs end together", count)
	deadline = time.Now().Add(sample[len(sample)-1].to.ttl())
	t.sleepUntil(deadline)

	var r reply
	allFree := func() bool {
		for ; len(sample) > 0; sample = sample[1:] {
			if r = t.ask(get(sample[0].to.Name)); !r.isFree() {
				return false
			}
		}
		return true
	}
	if t.before(deadline.Add(lateness), allFree) {
		return
	}
	// A solution may commit its expiries one after another, and a slow disk is not its fault. It
	// therefore also gets the time that this cluster needs for one write per grant.
	for range count / perRound {
		for range perRound {
			t.writeSpare()
		}
		if allFree() {
			return
		}
	}
	if !t.before(time.Now().Add(grace), allFree) {
		t.tell(r)
		t.failLate(sample[0], "A few grants expire on time, so the expiries pile up or get lost. In each pass, the leader must "+
			"end every grant whose deadline has passed, without a pause between them, and must keep the other deadlines.")
	}
}

// unobservedExpiry returns an experiment that sends only one request, long after the deadline. A
// solution may expire a grant only when a request arrives, but every kind of request must then do that.
func unobservedExpiry(build func(g reply) request) experiment {
	return func(t *trial) {
		t.begin()
		g := t.grant("alice", "jobs", minTTL)
		t.expectSilentExpiry(g, build(g), "Either the leader looks for expired grants too rarely, or only certain requests make it look. "+
			"A grant must also expire if no request arrives.")
	}
}

// refusedRequests shows that no refusal moves a deadline.
func refusedRequests(t *trial) {
	t.begin()
	t.independently(
		keepRefusing("jobs", history.Acquire, long), keepRefusing("mail", history.Acquire, minTTL),
		keepRefusing("backup", history.Renew, 0), keepRefusing("reports", history.Release, 0),
		renewalAfterRefusals,
	)
}

// renewalAfterRefusals finds a TTL that a refused acquire has stored, which only the next timer uses.
func renewalAfterRefusals(t *trial) {
	const hint = "The renew used the TTL of an acquire that was refused. Store a TTL only if the acquire succeeds."
	g := t.grant("alice", "billing", short*time.Duration(t.attempt)) // See keepRefusing.
	t.do(acquire("alice", g.to.Name, minTTL))
	t.do(acquire("bob", g.to.Name, long))
	t.expectExpiry(g, afterTTL(t.tell(t.renewInTime(g)), hint, hint))
}

// keepRefusing returns a script that sends all refusals of one kind until a grant expires. ttl is
// the TTL of the refused acquires.
func keepRefusing(name string, kind history.Kind, ttl time.Duration) experiment {
	return func(t *trial) {
		m := model{name: name, earlier: t.grant("bob", name, long)}
		t.release(m.earlier)
		// A slow solution needs a longer TTL to handle all requests within it.
		m.current = t.grant("alice", name, 2*short*time.Duration(t.attempt))
		var requests []func() reply
		for _, f := range m.refusals() {
			if f.kind == kind {
				f.TTLMillis = ttl.Milliseconds()
				if f.Token > m.current.Token {
					f.Token += 1000 // The next token may belong to the grant of another script.
				}
				requests = append(requests, func() reply { return t.ask(f.request) })
			}
		}
		t.notef("clients", "keep sending %ss for %q that are refused", kind, name)
		const remedy = " Decide whether a request succeeds before you change a lease or its timer."
		t.expectExpiryDespite(m.current, afterTTL(m.current,
			fmt.Sprintf("A refused %s must not start a timer or shorten the TTL.", kind)+remedy,
			fmt.Sprintf("A refused %s must not restart the TTL or stop the timer.", kind)+remedy,
		), requests...)
	}
}

// successfulRequests shows that the deadline follows from the latest acquire or renew alone.
func successfulRequests(t *trial) {
	t.begin()
	t.independently(longerAfterRelease, shorterAfterRelease, againAfterExpiry, mediumTTL, surplusRenewals, regularRenewals, earlyRenewal)
}

const timerPerGrant = "A timer must belong to one grant, not only to the name of the lease or to its holder."

func longerAfterRelease(t *trial) {
	old := t.grant("alice", "jobs", short)
	t.sleepUntil(old.sent.Add(short / 4)) // Let a solution that scans the table see the grant.
	if !t.do(release(old)).ok() {
		t.beforeDeadline(old)
		t.fail(ruleNeverEarly, "The release arrived within the TTL, so it must succeed.", "")
	}
	g := t.grant("alice", "jobs", long)
	t.sleepUntil(old.received.Add(short + lateness))
	t.expectHeld(g, ruleNeverEarly, "The timer of alice's first grant ended her second grant. "+timerPerGrant)
}

func shorterAfterRelease(t *trial) {
	old := t.grant("alice", "mail", long)
	// The renewal must end with its grant.
	t.renew(old)
	t.sleepUntil(old.sent.Add(short / 4)) // Let a solution that scans the table see the grant.
	t.release(old)
	t.expectSecondGrantToExpire("mail")
}

func againAfterExpiry(t *trial) {
	t.awaitExpiry(t.grant("alice", "backup", minTTL), "A grant must expire even if its TTL is very short.")
	t.expectSecondGrantToExpire("backup")
}

func (t *trial) expectSecondGrantToExpire(name string) {
	const hint = "The leader still uses what it remembered about the first grant of this lease, such as its timer or its latest renewal. " + timerPerGrant
	g := t.grant("alice", name, short)
	t.expectExpiry(g, afterTTL(g, hint, hint))
}

func mediumTTL(t *trial) {
	const hint = "A grant with a TTL of 2s passes, so check how you compute the deadline. Do not round, limit or multiply the TTL."
	g := t.grant("alice", "reports", medium)
	t.expectExpiry(g, afterTTL(g, hint, hint))
}

func surplusRenewals(t *trial) {
	const renewals = 12
	g := t.grant("alice", "billing", short)
	latest := g
	for range renewals {
		latest = t.renewInTime(latest)
	}
	t.notef("alice", "renews %q %d times in quick succession → ok", g.to.Name, renewals)
	t.awaitExpiry(g, "A grant does expire after one renewal, so each renew probably adds a TTL to the old deadline. "+
		"The new deadline is one TTL after the renew.")
}

const everyRenewal = "Every successful renew must set the deadline to one full TTL from now, however early or often it arrives."

func regularRenewals(t *trial) {
	g := t.grant("alice", "search", short)
	latest := g
	for i := range 3 {
		t.sleepUntil(latest.sent.Add(short / 2))
		latest = t.renewInTime(latest)
		t.notef("alice", "sends renew number %d for %q → ok", i+1, g.to.Name) // A story merges equal lines.
	}
	t.expectExpiry(g, afterTTL(latest, everyRenewal, everyRenewal))
}

// earlyRenewal sends a renew soon after both the acquire and another renew.
func earlyRenewal(t *trial) {
	g := t.grant("alice", "cache", medium)
	first := t.renewInTime(g)
	t.notef("alice", "renews %q immediately → ok", g.to.Name)
	t.sleepUntil(first.sent.Add(medium / 6))
	t.expectExpiry(g, afterTTL(t.tell(t.renewInTime(first)), everyRenewal, everyRenewal))
}
