package leaseserver

import (
	"fmt"
	"net/http"
	"slices"
	"time"
)

// This file has the stages redirect, restart and snapshot, in which no grant expires.

func redirects(t *trial) {
	n1, n2 := t.nodes[0], t.nodes[1]
	t.notef("check", "starts three nodes, which have not elected a leader yet")
	unknown := reply{to: get("jobs"), Holder: "alice", Token: 1}
	for _, q := range []request{acquire("alice", "jobs", long), renew(unknown), release(unknown), get("jobs")} {
		if r := t.tell(t.send(n2, q, patience)); r.status == 0 {
			t.failUnusable(r)
		} else if r.status != http.StatusServiceUnavailable {
			t.fail(ruleRedirect, fmt.Sprintf("n2 knows no leader, so its method %s must return errNoLeader.", q.kind),
				"On a node that is not the leader, Raft's futures fail with raft.ErrNotLeader, and s.raft.LeaderWithID returns empty strings "+
					"if no leader is known.")
		}
	}
	// The second round shows whether a former leader notices that it is a follower.
	for _, roles := range [][2]*node{{n1, n2}, {n2, n1}} {
		leader, follower := roles[0], roles[1]
		t.forget()
		if t.leader == nil {
			t.elect(leader)
		} else {
			t.handOver(leader)
		}
		g := t.grant("alice", "jobs-"+leader.name, long)
		t.awaitReplication()
		for _, q := range []request{acquire("bob", "mail", long), renew(g), release(g), get(g.to.Name), get("mail")} {
			t.expectRedirect(follower, q)
		}
		for _, f := range slices.Concat(model{name: g.to.Name, current: g}.refusals(), model{name: "mail"}.refusals()) {
			if !f.needsToken() || f.Token != 0 { // See isDecision.
				t.expectRedirect(follower, f.request)
			}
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
		"A follower's table may be out of date, so even a get or a refusal belongs on the leader.")
}

// recovery leaves one lease in each state, lets restart bring up a new leader, and uses the leases again.
func recovery(t *trial, restart func(), advice string) {
	t.begin()
	held := []reply{t.grant("alice", "jobs", 2*long), t.grant("alice", "backup", long)}
	t.renew(held[1])
	t.release(t.grant("bob", "mail", long))
	restart()
	t.writeSpare()
	for _, g := range held {
		t.expectHeld(g, ruleDurable, "alice's grant did not survive the restart unchanged. "+advice)
	}
	t.expectFree("mail", ruleDurable, "bob's release did not survive the restart. "+advice)
	for _, g := range held {
		isIntact := !t.do(acquire("bob", g.to.Name, long)).ok() && t.do(renew(g)).shows(g) && t.do(release(g)).ok()
		if !isIntact {
			t.fail(ruleDurable, "A get shows alice's grant, but the last request was not handled as it was before the restart.", advice)
		}
	}
	t.grant("alice", "mail", long)
}

func restartFromLog(t *trial) {
	recovery(t, func() {
		t.restartAll()
		t.elect(t.successor())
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

// restartWithoutLeases restores a snapshot in which no lease is held.
func restartWithoutLeases(t *trial) {
	n1, _, _ := t.begin()
	t.release(t.grant("alice", "jobs", long))
	t.snapshot(n1)
	t.notef(n1, "takes a snapshot while no lease is held")
	t.restartAll()
	t.elect(n1)
	t.tokenAdvice = "A snapshot must contain the counter from which the tokens come, even if no lease is held."
	t.grant("bob", "jobs", long)
}

// installSnapshot makes a follower restore a snapshot while its table is not empty.
func installSnapshot(t *trial) {
	n1, _, n3 := t.begin()
	g, replaced := t.grant("alice", "jobs", long), t.grant("alice", "mail", long)
	t.awaitReplication()
	t.network.hold(touching(n3))
	t.notef("network", "cuts off n3, which has applied alice's grants")
	// The first spare entries fill the requests that are held on their way to n3. The others push
	// the changes out of the 8 entries that the log keeps after a snapshot.
	writeSpares := func() {
		for range 10 {
			t.writeSpare()
		}
	}
	writeSpares()
	t.release(g)
	t.release(replaced)
	missed := []reply{t.grant("bob", "mail", long), t.grant("bob", "backup", long)}
	writeSpares()
	t.snapshot(n1)
	t.notef(n1, "takes a snapshot, and deletes these changes from its log")
	t.network.heal()
	if !t.within(directedTimeout/2, func() bool { return t.network.hasInstalled(n3) }) {
		t.retry = true
		t.failWithOutput(n3, "n3 did not accept the leader's snapshot.",
			"Either your Restore fails when the node is already running, or TrailingLogs in main.go was changed.")
	}
	t.notef(n3, "is reachable again, and restores n1's snapshot")
	t.awaitReplication()
	t.handOver(n3)
	t.writeSpare()
	t.expectFree("jobs", ruleDurable, "n3 still has the grant that alice released. Restore must replace the whole table, but yours keeps "+
		"leases that are not in the snapshot. Decoding into an existing map only adds to it, so decode into a new map.")
	for _, g := range missed {
		t.expectHeld(g, ruleDurable, "Restore must replace the whole table, also on a node that already has leases.")
	}
}
