package leaseserver

import (
	"fmt"
	"net/http"
	"time"
)

// This file has the experiments in which no grant expires: the stages grant, redirect, restart and
// snapshot.

func oneClientAtATime(t *trial) {
	t.begin()
	first := t.grant("alice", "jobs", long)
	t.expectHeld(first, ruleAPI, "A get must return the holder, the token and the TTL of the current grant.")
	t.expect(acquire("bob", "jobs", long), "held", ruleOneHolder, "alice holds the lease, so bob's acquire must fail with errHeld.")
	t.expect(acquire("alice", "jobs", long), "held", ruleOneHolder, "An acquire of a lease that is held must fail with errHeld, even "+
		"for the same holder. Two processes may use the same name.")
	t.expectHeld(first, ruleOneHolder, "An acquire that is refused must not change the lease.")

	t.forget()
	g := t.grant("alice", "mail", long)
	if !t.do(renew(g)).shows(g) {
		t.fail(ruleCurrentToken, "The renew must succeed, and return the grant with the same holder, token and TTL as before.", "")
	}
	const otherHolder = "The token is current, but it belongs to alice, so bob's request must fail with errNotHolder."
	t.expect(renew(g).by("bob"), "not_holder", ruleCurrentToken, otherHolder)
	t.expect(release(g).by("bob"), "not_holder", ruleCurrentToken, otherHolder)
	t.expectHeld(g, ruleCurrentToken, "A request that is refused must not change the lease.")

	t.forget()
	old := t.grant("alice", "backup", long)
	t.release(old)
	t.expectFree("backup", ruleAPI, "The lease was released, so a get must return the zero grant.")
	const ended = "The grant has ended, so a request with its token must fail with errLost."
	t.expect(renew(old), "lease_lost", ruleCurrentToken, ended)
	t.expect(release(old), "lease_lost", ruleCurrentToken, ended)
	g = t.grant("alice", "backup", long)
	const oldToken = "The token belongs to alice's earlier grant, so the request must fail with errLost. Compare the token, not only the holder."
	t.expect(renew(old), "lease_lost", ruleCurrentToken, oldToken)
	t.expect(release(old), "lease_lost", ruleCurrentToken, oldToken)
	t.expectHeld(g, ruleCurrentToken, "A request that is refused must not change the lease.")
}

// concurrentAcquires lets two acquires arrive before either can be committed.
func concurrentAcquires(t *trial) {
	n1, _, _ := t.begin()
	t.writeSpare()
	before := t.stats(n1).LastIndex
	t.network.hold(entries)
	t.notef("network", "delays n1's log entries, so nothing can be committed")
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
	t.network.heal()
	t.notef("network", "delivers the entries")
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
	t.network.hold(entries)
	t.notef("network", "delays n1's log entries, so nothing can be committed")
	send := func(q request) <-chan reply {
		before, pending := t.stats(n1).LastIndex, t.sendLater(n1, q)
		// A solution may handle one request at a time, so the entry need not appear.
		if !t.within(time.Second/2, func() bool { return t.stats(n1).LastIndex > before }) {
			t.excuse()
		}
		return pending
	}
	releasing, acquiring := send(release(old)), send(acquire("bob", "jobs", long))
	renewing, releasingAgain := send(renew(old)), send(release(old))
	t.network.heal()
	t.notef("network", "delivers the entries")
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

func redirects(t *trial) {
	n1, n2 := t.nodes[0], t.nodes[1]
	t.notef("check", "starts three nodes, which have not elected a leader yet")
	if r := t.tell(t.send(n2, acquire("alice", "jobs", long), patience)); r.status != http.StatusServiceUnavailable {
		t.fail(ruleRedirect, "n2 knows no leader, so it must return errNoLeader.",
			"On a node that is not the leader, Raft's futures fail with raft.ErrNotLeader, and s.raft.LeaderWithID returns empty strings "+
				"if no leader is known.")
	}
	// The second round shows whether a former leader notices that it is a follower.
	for _, roles := range [][2]*node{{n1, n2}, {n2, n1}} {
		leader, follower := roles[0], roles[1]
		t.forget()
		t.elect(leader)
		g := t.grant("alice", "jobs-"+leader.name, long)
		t.awaitReplication()
		for _, q := range []request{acquire("bob", "mail", long), renew(g), release(g), get(g.to.Name)} {
			t.expectRedirect(follower, q)
		}
	}
}

func (t *trial) expectRedirect(follower *node, q request) {
	var r reply
	t.within(time.Second, func() bool { // A solution may learn of the leader a little later than Raft does.
		r = t.send(follower, q, patience)
		return r.status != http.StatusServiceUnavailable
	})
	switch {
	case r.status == http.StatusTemporaryRedirect && r.location == "http://"+t.leader.http+q.path():
		return
	case r.status == http.StatusTemporaryRedirect:
		t.tell(r)
		t.fail(ruleRedirect, fmt.Sprintf("The redirect must lead to %s, the HTTP address of %s.", t.leader.http, t.leader),
			"LeaderWithID returns the leader's Raft address first and its ID second, and the ID is the HTTP address.")
	}
	t.tell(r)
	t.fail(ruleRedirect, fmt.Sprintf("%s is a follower and knows that %s leads, so its method %s must return a redirectError.", follower, t.leader, q.kind),
		"A follower's table may be out of date, so even a get belongs on the leader.")
}

// recovery makes two grants and releases one, lets restart bring up a new leader, and checks its state.
func recovery(t *trial, restart func(), advice string) {
	t.begin()
	held := t.grant("alice", "jobs", long)
	t.release(t.grant("bob", "mail", long))
	restart()
	t.writeSpare()
	t.expectHeld(held, ruleDurable, "alice's grant did not survive the restart unchanged. "+advice)
	t.expectFree("mail", ruleDurable, "bob's release did not survive the restart. "+advice)
}

func restartFromLog(t *trial) {
	recovery(t, func() {
		t.restartAll()
		t.elect(t.nodes[1])
		t.tokenAdvice = "The token probably comes from a counter outside the state machine, which starts again after a restart and " +
			"differs between nodes. Compute the token inside Apply, from the log entry or from the table."
	}, "A node rebuilds its table by applying the log again. Make every change inside Apply, and compute it only from the entry and the table.")
}

func restartFromSnapshot(t *trial) {
	recovery(t, func() {
		t.snapshot(t.leader)
		t.notef(t.leader, "takes a snapshot, which replaces its log")
		t.restartAll()
		t.elect(t.leader)
		t.tokenAdvice = "Tokens were correct after a restart from the log, so the snapshot omits the counter from which they come, " +
			"or Restore does not set it."
	}, "It does survive a restart from the log, so the snapshot omits some state, or Restore does not load it. Note that "+
		"encoding/json and encoding/gob skip fields whose names begin with a lowercase letter.")
}

// installSnapshot makes a follower restore a snapshot while its table is not empty.
func installSnapshot(t *trial) {
	n1, _, n3 := t.begin()
	g := t.grant("alice", "jobs", long)
	t.awaitReplication()
	t.network.hold(touching(n3))
	t.notef("network", "cuts off n3, which has applied alice's grant")
	// The first spare entries fill the requests that are held on their way to n3. The others push
	// the release out of the 8 entries that the log keeps after a snapshot.
	writeSpares := func() {
		for range 10 {
			t.writeSpare()
		}
	}
	writeSpares()
	t.release(g)
	writeSpares()
	t.snapshot(n1)
	t.notef(n1, "takes a snapshot, and deletes the release from its log")
	t.network.heal()
	if !t.within(directedTimeout/2, func() bool { return t.network.hasInstalled(n3) }) {
		t.retry = true
		t.failWithOutput(n3, "n3 did not accept the leader's snapshot.",
			"Either your Restore fails when the node is already running, or TrailingLogs in main.go was changed.")
	}
	t.notef(n3, "is reachable again, and restores n1's snapshot")
	t.awaitReplication()
	t.elect(n3)
	t.writeSpare()
	t.expectFree("jobs", ruleDurable, "n3 still has the grant that alice released. Restore must replace the whole table, but yours keeps "+
		"leases that are not in the snapshot. Decoding into an existing map only adds to it, so decode into a new map.")
}
