package leaseserver

import "time"

// This file has the stage grant.

// grantLasts comes first, because a grant that disappears by itself would fail the other experiments
// at a random step.
func grantLasts(t *trial) {
	t.begin()
	g := t.grant("alice", "jobs", long)
	expectToLast := func(hint string) {
		t.idle(time.Second)
		if t.do(get("jobs")).isFree() && t.do(acquire("bob", "jobs", long)).ok() {
			t.fail(ruleNeverEarly, "alice's grant has disappeared long before the end of its TTL.", hint)
		}
	}
	expectToLast("Either Apply does not store the grant, or expireLeases ends it immediately. Check that every grant gets a deadline, " +
		"and how you compare that deadline with the time.")
	t.do(renew(g))
	expectToLast(storedTTL)
}

// everyState takes a lease through each state that it can reach without an expiry.
func everyState(t *trial) {
	t.begin()
	m := &model{name: "jobs"}
	for _, q := range []request{acquire("alice", "jobs/a", maxTTL), acquire("bob", "Jobs", 3*long)} {
		g := t.grant(q.Holder, q.Name, q.ttl())
		t.expectHeld(g, ruleAPI, "A get must return the holder, the token and the full TTL of the current grant.")
		m.others = append(m.others, g)
	}
	t.expectFree(m.name, ruleAPI, "No lease with exactly this name was ever acquired, so a get must return the zero grant.")
	t.expectRefusals(*m)
	t.step(m, acquire("alice", m.name, long))
	t.step(m, renew(m.current))
	t.step(m, release(m.current))
	t.step(m, acquire("alice", m.name, 2*long))
	t.release(m.current)
	m.earlier = m.current
	t.step(m, acquire("bob", m.name, long))
	t.renew(m.current)
	t.release(m.current)

	// The tokens must also continue to rise when the table has become empty.
	for _, g := range m.others {
		t.release(g)
	}
	t.grant("alice", "mail", long)
}

// concurrentAcquires lets two acquires arrive before either can be committed.
func concurrentAcquires(t *trial) {
	n1, _, _ := t.begin()
	t.writeSpare()
	before := t.stats(n1).LastIndex
	t.delayEntries()
	pending := []<-chan reply{t.sendLater(n1, acquire("alice", "jobs", long)), t.sendLater(n1, acquire("bob", "jobs", long))}
	t.await("an acquire is delayed", func() bool { return t.network.isHolding() || len(pending[0])+len(pending[1]) > 0 })
	// A solution may handle one request at a time, so the second entry need not appear.
	t.within(time.Second, func() bool { return t.stats(n1).LastIndex >= before+2 })
	responded := false
	for _, p := range pending {
		if len(p) == 0 {
			continue
		}
		if responded = true; t.receive(p).ok() {
			t.fail(ruleDurable, "n1 acknowledged a grant that no other node has stored, so a crash of n1 would lose it.",
				"Change the table only in Apply, and respond only after the future's Error method has returned nil.")
		}
	}
	if responded {
		t.excuse() // The solution's own timeout has expired.
		return
	}
	t.deliverEntries()
	switch alice, bob := t.receive(pending[0]), t.receive(pending[1]); {
	case alice.ok() && bob.ok():
		t.fail(ruleOneHolder, "Both acquires succeeded.",
			"Your server probably checks that the lease is free before it proposes the command, and at that time it was free for both. "+
				"Make the decision inside Apply, which sees the commands one at a time.")
	case alice.Code == "held" && bob.Code == "held":
		t.fail(ruleOneHolder, "The lease was free, but both acquires were refused.", "")
	}
}

// requestsBehindRelease sends requests whose token is current when they arrive, but not when they are applied.
func requestsBehindRelease(t *trial) {
	n1, _, _ := t.begin()
	old := t.grant("alice", "jobs", long)
	t.delayEntries()
	releasing, acquiring := t.enqueue(n1, release(old)), t.enqueue(n1, acquire("bob", "jobs", long))
	renewing, releasingAgain := t.enqueue(n1, renew(old)), t.enqueue(n1, release(old))
	// A solution may commit a barrier before it checks the token. Both releases then pass that check
	// only if their later entries wait for each other.
	last := t.stats(n1).LastIndex
	t.network.hold(func(m message) bool { return entries(m) && m.lastEntry > last })
	t.within(time.Second/2, func() bool { return len(releasingAgain) > 0 || t.stats(n1).LastIndex >= last+2 })
	t.deliverEntries()
	first, bob, renewed, second := t.receive(releasing), t.receive(acquiring), t.receive(renewing), t.receive(releasingAgain)
	const hint = "Your server probably checks the token before it proposes the command. Make the decision inside Apply."
	switch {
	case first.ok() && second.ok():
		t.fail(ruleCurrentToken, "Both releases succeeded, although one of them had already ended the grant.", hint)
	case renewed.ok() && !renewed.shows(old):
		t.fail(ruleCurrentToken, "The renew succeeded, but not for alice's grant.", hint)
	case bob.ok():
		t.expectHeld(bob, ruleCurrentToken, hint)
	}
}

// independentRequests has several requests in flight that do not conflict, so all must succeed.
func independentRequests(t *trial) {
	n1, _, _ := t.begin()
	g := t.grant("alice", "jobs", long)
	t.delayEntries()
	var pending []<-chan reply
	for _, q := range []request{acquire("alice", "mail", long), acquire("bob", "backup", long), renew(g), renew(g)} {
		pending = append(pending, t.enqueue(n1, q))
	}
	t.deliverEntries()
	const hint = "Each request must wait for the result of its own entry, and Apply must decide from the table and the request alone."
	var replies []reply
	for _, p := range pending {
		r := t.receive(p)
		if replies = append(replies, r); !r.isDecision() {
			t.excuseTimeout(r)
			return
		}
		if !r.ok() || r.Holder != r.to.Holder {
			t.fail(ruleOf(r.to.kind), "The requests do not conflict, so each must succeed and return its own grant.", hint)
		}
	}
	if replies[0].Token == replies[1].Token {
		t.fail(ruleTokens, "Two grants have the same token.",
			"Your server probably chooses the token before it proposes the command. Compute the token inside Apply.")
	}
}
