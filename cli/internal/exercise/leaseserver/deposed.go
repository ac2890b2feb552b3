package leaseserver

import (
	"net/http"
	"time"
)

// This file has the experiments in which a leader knows less than it believes: the stages unknown
// and reads.

// unknownOutcome deposes a leader whose entry has reached the followers, without its knowing.
func unknownOutcome(t *trial) {
	n1, _, _ := t.begin()
	t.writeSpare()
	t.awaitReplication()
	before := t.stats(n1).LastIndex
	t.network.hold(func(m message) bool { return m.entries && m.response })
	pending := t.sendLater(n1, acquire("alice", "jobs", long))
	t.await("a follower has stored the acquire", func() bool { return t.stats(t.successor()).LastIndex > before && t.network.isHolding() })
	t.network.hold(touching(n1))
	t.notef("network", "cuts off n1 after a follower has stored the entry, but before n1 hears of that")
	t.elect(t.successor())
	t.writeSpare()
	if t.do(get("jobs")).Holder != "alice" {
		t.inconclusive("the new leader did not commit the old leader's entry")
	}
	// If n1 received the acknowledgement now, it would know the outcome.
	t.network.hold(func(m message) bool { return m.caller == n1 })
	t.notef(n1, "hears from the new leader and steps down")
	switch r := t.receive(pending); r.status {
	case http.StatusGatewayTimeout, http.StatusOK:
	case 0:
		t.failUnusable(r)
	case http.StatusInternalServerError:
		t.fail(ruleUnknown, "n1 cannot know whether the next leader commits its entry, so it must return errUnknown.",
			"Raft reports this case as raft.ErrLeadershipLost.")
	default:
		t.fail(ruleUnknown, "n1 told alice that her acquire had no effect, but she holds the lease.",
			"Only raft.ErrNotLeader means that the entry was never appended. After raft.ErrLeadershipLost the next leader may still "+
				"commit it, so return errUnknown.")
	}
}

// replaceLeader cuts off the leader, and moves the lease of g to bob behind its back.
func (t *trial) replaceLeader(g reply) {
	t.network.hold(touching(t.leader))
	t.notef("network", "cuts off %s, which still believes that it is the leader", t.leader)
	t.elect(t.successor())
	t.release(g)
	t.grant("bob", g.to.Name, long)
}

// offerRead sends a get to a node that believes that it leads, and gives it time to respond. A
// correct node responds with an error, or not at all.
func (t *trial) offerRead(n *node, name string) <-chan reply {
	pending := t.sendLater(n, get(name))
	t.within(time.Second, func() bool { return t.stats(n).State != "Leader" || len(pending) > 0 })
	if t.stats(n).State != "Leader" {
		t.inconclusive(n.name + " stepped down before it could serve the get")
	}
	return pending
}

// isStale reports whether a response has arrived that shows something other than the grant g.
func (t *trial) isStale(pending <-chan reply, g reply) bool {
	if len(pending) == 0 {
		return false
	}
	r := t.receive(pending)
	return r.ok() && !r.shows(g)
}

// beginWithGrant elects n1 and gives alice a lease. It also reads the lease, in case the solution
// does something special for the first get of a term.
func (t *trial) beginWithGrant() (n1 *node, g reply) {
	n1, _, _ = t.begin()
	g = t.grant("alice", "jobs", long)
	t.ask(get("jobs"))
	t.awaitReplication()
	return n1, g
}

func readFromDeposedLeader(t *trial) {
	n1, g := t.beginWithGrant()
	t.replaceLeader(g)
	pending := t.offerRead(n1, "jobs")
	if len(pending) > 0 {
		if t.isStale(pending, t.highest) {
			t.fail(ruleReads, "n1 is a deposed leader, and it served the get from its own table.",
				"s.raft.State only says what a node believes. Before it responds, the leader must prove that a majority still follows it, for "+
					"example by committing an entry. If you already call Barrier or Apply, wait for the future and check its error.")
		}
		return
	}
	// n1 learns of the new term, but receives no entries, so its table stays out of date.
	t.network.hold(func(m message) bool { return m.caller == n1 || m.callee == n1 && m.entries })
	t.await("n1 steps down", func() bool { return t.stats(n1).State == "Follower" })
	t.notef(n1, "hears from the new leader and steps down")
	t.within(time.Second, func() bool { return len(pending) > 0 })
	if t.isStale(pending, t.highest) {
		t.fail(ruleReads, "n1 waited, but then served the get from its own table, although it could not prove that it was still the leader.",
			"Your get probably ignores the error of the future. If Barrier or Apply fails, return an error instead of reading the table.")
	}
}

// readFromNewLeader elects a node that has the grant in its log, but cannot commit and apply it.
func readFromNewLeader(t *trial) {
	n1, g := t.beginWithGrant()
	t.restartAll()
	t.network.hold(entries)
	t.notef("network", "delays log entries, but delivers votes and heartbeats")
	t.elect(n1)
	t.await("the new leader's first entry is delayed", t.network.isHolding)
	if t.isStale(t.offerRead(n1, "jobs"), g) {
		t.fail(ruleReads, "n1 has just been elected, and its response lacks a grant that had been acknowledged.",
			"n1 really is the leader, but it has not applied the old entries yet. It learns that they are committed only when it commits "+
				"an entry of its own term (section 8 of the Raft paper). VerifyLeader does not wait for that, but Barrier does.")
	}
}

// readWithLateAcknowledgements gives a deposed leader acknowledgements from before the election,
// as happens when they wait in a socket while its process is paused.
func readWithLateAcknowledgements(t *trial) {
	n1, g := t.beginWithGrant()
	t.network.hold(func(m message) bool { return m.caller == n1 && m.response })
	t.await("an acknowledgement is delayed", t.network.isHolding)
	t.notef("network", "delays a follower's acknowledgement of a heartbeat from n1")
	t.replaceLeader(g)
	pending := t.offerRead(n1, "jobs")
	t.network.hold(func(m message) bool { return m.callee == n1 || m.caller == n1 && !m.response })
	t.notef("network", "delivers the old acknowledgement to n1")
	t.within(time.Second, func() bool { return len(pending) > 0 })
	if t.isStale(pending, t.highest) {
		t.fail(ruleReads, "n1 had been deposed, and its response is out of date.",
			"n1 took an acknowledgement from before the election as proof that it still leads. VerifyLeader has this weakness: it also "+
				"counts responses to heartbeats that were sent before the call. Commit an entry instead, with Barrier or a command.")
	}
}
