package leaseserver

import "time"

// This file has the stage failover.

const noInheritedTimers = "Grants do expire without a failover, so the new leader starts no timers for the grants that it inherits. " +
	"When a node becomes the leader, it must start a timer for every lease in the table, including leases that are granted by entries that it applies later."

// leaderCrashes lets the new leader inherit several grants that were never renewed.
func leaderCrashes(t *trial) {
	t.begin()
	grants := []reply{t.grant("alice", "jobs", short), t.grant("bob", "mail", short), t.grant("bob", "backup", short)}
	e := t.crashLeader(grants...)
	t.sleepUntil(e.notBefore.Add(-short * 3 / 4))
	for _, g := range grants[1:] {
		if r := t.do(get(g.to.Name)); r.isFree() {
			t.checkNotEarly(g, r, e)
		}
	}
	t.expectExpiry(grants[0], e)
	for _, g := range grants[1:] {
		t.awaitExpiry(g, noInheritedTimers)
	}
}

func renewalBeforeCrash(t *trial) {
	t.begin()
	g := t.grant("alice", "jobs", short)
	t.expectExpiry(g, t.crashLeader(t.tell(t.renewInTime(g))))
}

func renewalAfterCrash(t *trial) {
	t.begin()
	g := t.grant("alice", "jobs", short)
	e := t.crashLeader(g)
	t.sleepUntil(e.notBefore.Add(-short / 2))
	renewed := t.do(renew(g))
	if !renewed.ok() {
		t.checkNotEarly(g, renewed, e)
		t.inconclusive("a renew could not be sent in time")
	}
	const hint = "A renew must also restart the timer of a grant that the leader has inherited."
	t.expectExpiry(g, afterTTL(renewed, hint, hint))
}

// crashLeader leaves the cluster without a leader until the old deadlines have passed, and returns
// the expiry under the next leader. It takes the responses that started the TTLs, oldest first.
func (t *trial) crashLeader(started ...reply) expiry {
	old, latest := t.leader, started[len(started)-1]
	t.awaitReplication()
	t.kill(old)
	t.beforeDeadline(started[0])
	t.notef(old, "is killed; without a leader, nobody can renew")
	t.sleepUntil(latest.sent.Add(short / 4))
	candidate := t.successor()
	t.network.hold(touching(candidate))
	t.startElection(candidate)
	t.notef(candidate, "becomes a candidate, but the network delays its requests for votes")
	t.sleepUntil(latest.deadline())
	notBefore := time.Now().Add(short)
	t.network.heal()
	t.awaitElection(candidate)
	t.notef(candidate, "is elected leader")
	t.writeSpare()
	return expiry{
		notBefore, ruleFailover,
		"The new leader does not restart the TTLs of all grants: it uses a deadline from before its election, or treats a missing " +
			"deadline as one that has passed. It must count a full TTL from the time at which it became the leader, not a candidate.",
		noInheritedTimers,
	}
}

// leaderReturns elects a node that still has the timers of its earlier term.
func leaderReturns(t *trial) {
	n1, n2, _ := t.begin()
	g := t.grant("alice", "jobs", short)
	t.sleepUntil(g.sent.Add(short / 8)) // Let a solution that scans the table see the grant.
	t.awaitReplication()
	t.handOver(n2)
	t.sleepUntil(g.sent.Add(short * 6 / 10))
	t.awaitReplication()
	notBefore := time.Now().Add(short)
	t.handOver(n1)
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
	old := t.grant("alice", "jobs", medium)
	renewed := t.tell(t.renewInTime(old)) // A count of renewals is now no longer zero.
	t.snapshot(n1)
	t.notef(n1, "takes a snapshot; n2 and n3 have only their logs")
	t.restartAll()
	t.beforeDeadline(renewed)
	notBefore := time.Now().Add(medium)
	t.elect(n1)
	t.writeSpare()
	t.expectExpiry(old, expiry{
		notBefore, ruleFailover,
		"A new leader must give each grant its own TTL, not a constant. If yours does, check that the snapshot keeps the exact TTL, " +
			"and which deadline a grant from Restore gets.",
		"Shorter grants do expire after a failover. Either the leader starts no timers for the leases that come from Restore, " +
			"or it gives the grants that it inherits more than one TTL.",
	})
	g := t.grant("bob", "jobs", long)
	t.awaitReplication()
	t.handOver(n2)
	t.writeSpareWithAnyToken()
	t.expectHeld(g, ruleDeterministic, "n1 and n2 applied the same entries with different results. Only n1 started from a snapshot, so "+
		"the snapshot omits a field on which the expire command depends, such as the index or the number of the last renewal.")
}

// expiryFails elects a node again whose expiry was never committed.
func expiryFails(t *trial) {
	n1, _, _ := t.begin()
	g := t.grant("alice", "jobs", short)
	t.awaitReplication()
	t.network.hold(touching(n1))
	t.beforeDeadline(g)
	t.notef("network", "cuts off n1")
	t.awaitExpireEntry(g)
	elected := time.Now()
	t.elect(t.successor())
	t.writeSpare()
	t.network.heal()
	t.awaitReplication()
	t.notef(n1, "is reachable again, and discards the entries that it could not commit")
	notBefore := time.Now().Add(short)
	t.handOver(n1)
	if time.Since(elected) > short-rounding {
		t.inconclusive("a grant reached its deadline before the experiment was ready")
	}
	t.expectExpiry(g, expiry{
		notBefore, ruleFailover,
		"n1 acted on an expiry that it had decided in its earlier term. When a proposal fails, the decision is void.",
		"n1's first attempt to expire the grant failed. Look for a goroutine that ends or blocks when a proposal fails, " +
			"and for a mark such as \"expiry in progress\" that is never cleared.",
	})
}

// silentFailover sends no request to the new leader until the grant is overdue.
func silentFailover(t *trial) {
	_, n2, _ := t.begin()
	g := t.grant("alice", "jobs", short)
	t.handOver(n2)
	t.beforeDeadline(g)
	t.expectSilentExpiry(g, acquireSame(g), "A new leader must start the TTLs when it is elected, not when the first request arrives.")
}
