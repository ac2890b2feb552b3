package leaseserver

import (
	"bytes"
	"net/http"
	"time"
)

// This file has the stages replay and race, which are about the position of an expiry in the log.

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
	t.delayEntries()
	pending := t.sendLater(n1, renew(g))
	t.await("the renewal is delayed", func() bool { return t.network.isHolding() || len(pending) > 0 })
	t.beforeDeadline(g)
	t.sleepUntil(g.received.Add(ttl))
	// A solution may hold back the expiry while a renewal is in flight, so the entry need not appear.
	if t.within(time.Second, func() bool { return t.stats(n1).LastIndex >= before+2 }) {
		t.notef(n1, "reaches the old deadline, and appends another entry behind the renewal")
	}
	t.deliverEntries()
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
	t.delayEntries()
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
	t.deliverEntries()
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

// requestsBehindExpiry sends a renew and an acquire while an expiry is in the log, but is not
// committed. A solution may let either request win, but not both.
func requestsBehindExpiry(t *trial) {
	n1, _, _ := t.begin()
	g := t.grant("alice", "jobs", short)
	t.delayEntries()
	t.beforeDeadline(g)
	t.awaitExpireEntry(g)
	renewing, acquiring := t.enqueue(n1, renew(g)), t.enqueue(n1, acquire("bob", "jobs", long))
	t.deliverEntries()
	renewed, bob := t.receive(renewing), t.receive(acquiring)
	if renewed.ok() {
		t.writeSpare()
		if !t.do(get("jobs")).shows(g) {
			t.beforeDeadline(renewed)
			t.fail(ruleNeverEarly, "The renew succeeded, but the grant ended immediately afterwards.",
				"The expiry was already in the log when the renew arrived. Decide about a renew inside Apply, which sees both in order.")
		}
	} else if bob.ok() {
		t.expectHeld(bob, ruleNeverEarly, "The expiry of alice's grant also ended bob's grant. An expire command must say which grant it is for.")
	}
}

// acquireOutlastsTimeout commits an acquire after the solution has stopped waiting for it.
func acquireOutlastsTimeout(t *trial) {
	const delay = 5500 * time.Millisecond // longer than the usual timeouts
	n1, _, _ := t.begin()
	t.writeSpare()
	t.delayEntries()
	q := acquire("alice", "jobs", short/2)
	pending := t.sendLater(n1, q)
	if !t.before(time.Now().Add(delay), func() bool { return len(pending) > 0 }) {
		return // A solution need not have a timeout.
	}
	const hint = "A timeout does not withdraw the entry, which may still be committed. If your method stops waiting for Raft, return errUnknown."
	r := t.receive(pending)
	if r.status == 0 {
		t.failUnusable(r)
	}
	if r.ok() {
		t.fail(ruleUnknown, "n1 reported a success, although it could not know whether the acquire would be committed.", hint)
	}
	t.deliverEntries()
	t.writeSpare()
	g := t.do(get(q.Name))
	if g.isFree() {
		t.excuse() // The solution may have given up before it proposed the command.
		return
	}
	if r.status != http.StatusGatewayTimeout {
		t.fail(ruleUnknown, "n1 reported that the acquire had failed, but committed it afterwards.", hint)
	}
	g.to = q
	t.awaitExpiry(g, "The acquire was committed after your method had stopped waiting for it, so the method started no timer. "+
		"Every grant in the table needs a timer, whether or not a client has received it.")
}

// awaitExpireEntry waits until the TTL of g has passed, and gives the leader time to append an entry.
// A solution may expire grants without an entry of their own, so the entry need not appear.
func (t *trial) awaitExpireEntry(g reply) {
	before := t.stats(t.leader).LastIndex
	t.sleepUntil(g.received.Add(g.to.ttl()))
	if t.within(lateness, func() bool { return t.stats(t.leader).LastIndex > before }) {
		t.notef(t.leader, "reaches the deadline, and appends an entry that it cannot commit")
	}
}
