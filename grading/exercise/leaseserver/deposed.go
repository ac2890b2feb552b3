package leaseserver

import (
	"fmt"
	"net/http"
	"time"

	"leasehold/torture/history"
)

// This file has the experiments in which a leader knows less than it believes: the stages unknown
// and reads.

// deposeDuring replaces the leader when an entry has reached a follower without the leader's
// knowledge. It lets the leader commit the given number of entries before that one. It returns the
// deposed leader's response to q, and the new leader's response to a get.
func (t *trial) deposeDuring(q request, committed uint64) (response, state reply) {
	t.writeSpare()
	t.awaitReplication()
	old, last := t.leader, t.stats(t.leader).LastIndex+committed
	t.network.hold(func(m message) bool { return m.lastEntry > last && m.response })
	pending := t.sendLater(old, q)
	t.await("a follower has stored the entry", func() bool {
		// A solution may respond to a get or a renew without an entry.
		return len(pending) > 0 || t.stats(t.successor()).LastIndex > last && t.network.isHolding()
	})
	t.network.hold(touching(old))
	t.notef("network", "cuts off %s after a follower has stored the entry, but before %[1]s hears of that", old)
	t.elect(t.successor())
	t.writeSpare()
	state = t.do(get(q.Name))
	// If the old leader received the acknowledgement now, it would know the outcome.
	t.network.hold(func(m message) bool { return m.caller == old })
	t.notef(old, "hears from the new leader and steps down")
	response = t.receive(pending)
	t.network.heal()
	return response, state
}

// unknownOutcome returns an experiment that deposes the leader during a request that would succeed.
// build makes the request from a grant of alice.
func unknownOutcome(build func(g reply) request) experiment {
	return func(t *trial) {
		t.begin()
		q := build(t.grant("alice", "jobs", long))
		// A solution may commit other entries before the command, such as a barrier.
		for others := range uint64(4) {
			r, state := t.deposeDuring(q, others)
			if q.kind == history.Get || q.kind == history.Renew {
				// A get has no effect, and neither has a renew, because the election restarts the TTL.
				if outcomeOf(r) != history.Nothing {
					t.expectUnknown(r)
				}
				return
			}
			wasFree := q.kind == history.Acquire
			if tookEffect := state.isFree() != wasFree; tookEffect {
				t.expectUnknown(r)
				return
			}
		}
		t.inconclusive("the new leader did not commit the old leader's entry")
	}
}

// expectUnknown checks a deposed leader's response to a request that the new leader has committed.
func (t *trial) expectUnknown(r reply) {
	switch r.status {
	case http.StatusGatewayTimeout, http.StatusOK:
	case 0:
		t.failUnusable(r)
	case http.StatusInternalServerError:
		t.fail(ruleUnknown, fmt.Sprintf("%s cannot know whether the next leader commits its entry, so its method %s must return errUnknown.", r.node, r.to.kind),
			"Raft reports this case as raft.ErrLeadershipLost.")
	default:
		t.fail(ruleUnknown, fmt.Sprintf("%s reported that the %s had failed, but the new leader committed it.", r.node, r.to.kind),
			"Only raft.ErrNotLeader means that the entry was never appended. After raft.ErrLeadershipLost the next leader may still "+
				"commit it, so return errUnknown.")
	}
}

// staleCase is a request for a lease that has changed without the knowledge of the node that gets it.
type staleCase struct {
	was, is string // the holder in the node's table and the true holder, or "" if the lease is free
	kind    history.Kind
	sender  string // a renew or a release has the token of the latest grant
	code    string // the error code of the correct response, or "" for success
}

// staleCases combines each request with each way in which it can relate to a table. In every case,
// the outdated table leads to a wrong response.
var staleCases = []staleCase{
	{"alice", "bob", history.Get, "reader", ""},
	{"alice", "bob", history.Renew, "bob", ""},
	{"alice", "bob", history.Release, "bob", ""},
	{"alice", "alice", history.Renew, "alice", ""},
	{"alice", "alice", history.Release, "alice", ""},
	{"alice", "", history.Acquire, "bob", ""},
	{"alice", "", history.Acquire, "alice", ""},
	{"alice", "", history.Renew, "alice", "lease_lost"},
	{"alice", "", history.Release, "alice", "lease_lost"},
	{"alice", "", history.Renew, "bob", "lease_lost"},
	{"alice", "", history.Release, "bob", "lease_lost"},
	{"", "bob", history.Get, "reader", ""},
	{"", "bob", history.Acquire, "alice", "held"},
	{"", "bob", history.Renew, "bob", ""},
	{"", "bob", history.Release, "bob", ""},
}

// round tests one case, on a lease of its own.
type round struct {
	*trial
	staleCase
	name      string
	stale     *node  // the leader at the start of the round, whose table becomes outdated
	lastIndex uint64 // of that node's log, before the request
	pending   <-chan reply
}

// forEachCase returns an experiment that plays a round for each case. The cases cannot share a round:
// if a solution handles one request at a time, a request that waits for Raft would shield the others.
func forEachCase(play func(*round)) experiment {
	return func(t *trial) {
		t.begin()
		for i, c := range staleCases {
			// A solution may be more careful with the first request of each kind in a term.
			t.writeSpare()
			for _, q := range []request{get(t.highest.to.Name), renew(t.highest), release(t.highest)} {
				t.ask(q)
			}
			t.forget()
			r := &round{trial: t, staleCase: c, name: fmt.Sprint("jobs-", i+1), stale: t.leader}
			if c.was != "" {
				t.grant(c.was, r.name, long)
			}
			t.awaitReplication()
			play(r)
		}
	}
}

// changeLease makes the change that the stale node must not know.
func (r *round) changeLease() {
	if r.was != "" {
		r.release(r.highest)
	}
	if r.is != "" {
		r.grant(r.is, r.name, long)
	}
}

// replaceLeader cuts off the leader, and changes the lease behind its back.
func (r *round) replaceLeader() {
	r.network.hold(touching(r.stale))
	r.notef("network", "cuts off %s, which still believes that it is the leader", r.stale)
	r.elect(r.successor())
	r.changeLease()
}

// restoreOldTable changes the lease, and restarts the leader from a snapshot that lacks the change.
func (r *round) restoreOldTable() {
	r.snapshot(r.stale)
	r.notef(r.stale, "takes a snapshot")
	r.changeLease()
	r.kill(r.stale)
	r.start(r.stale)
	r.notef(r.stale, "is killed, starts again and restores the snapshot")
}

// offer sends the request to the stale node, which must still believe that it leads.
func (r *round) offer() {
	r.sendRequest()
	if r.stats(r.stale).State != "Leader" {
		r.inconclusive(r.stale.name + " stepped down before it could serve the request")
	}
}

func (r *round) sendRequest() {
	q := request{kind: r.kind, Name: r.name, Holder: r.sender}
	if r.kind == history.Acquire {
		q = acquire(r.sender, r.name, long)
	} else if r.kind != history.Get {
		q.Token = r.highest.Token
	}
	r.lastIndex = r.stats(r.stale).LastIndex
	r.pending = r.sendLater(r.stale, q)
	r.awaitReaction()
}

func (r *round) hasResponse() bool { return len(r.pending) > 0 }

// awaitReaction gives the stale node time to respond or to append an entry.
func (r *round) awaitReaction() {
	r.sleep(pollInterval) // A solution may append an entry, and respond without waiting for it.
	if !r.within(time.Second, func() bool { return r.hasResponse() || r.stats(r.stale).LastIndex > r.lastIndex }) {
		r.excuse()
	}
}

// judge heals the network and waits for the response. The node may decline to decide, but a success
// or a refusal must agree with the true state of the lease.
func (r *round) judge(situation, hint string) {
	if !r.hasResponse() {
		r.notef("network", "delivers all delayed messages")
	}
	r.network.heal()
	got := r.receive(r.pending)
	if got.status == 0 {
		r.failUnusable(got)
	}
	if outcome := outcomeOf(got); outcome != history.OK && outcome != history.Refused {
		return
	}
	if got.Code != r.code || got.ok() && !r.isConfirmed(got) {
		r.fail(ruleReads, fmt.Sprintf("%s %s, and its response to the %s comes from an outdated table.", r.stale, situation, r.kind), hint)
	}
}

// isConfirmed reports whether the true leader has the state that a successful response claims.
func (r *round) isConfirmed(got reply) bool {
	r.writeSpare()
	now := r.do(get(r.name))
	if r.kind == history.Release {
		return now.isFree()
	}
	return now.shows(got)
}

func askDeposedLeader(r *round) {
	r.replaceLeader()
	r.offer()
	// The solution may give up on Raft after a timeout of its own. Waiting for that in every case would take too long.
	if r.staleCase == staleCases[0] {
		r.within(6*time.Second, r.hasResponse)
	}
	if r.hasResponse() {
		r.judge("is a deposed leader", "s.raft.State only says what a node believes. Before it responds, even with a refusal, the leader "+
			"must prove that a majority still follows it, for example by committing an entry. If you already call Barrier or Apply, wait "+
			"for the future and check its error.")
		return
	}
	// The node learns of the new term, but receives no entries, so its table stays out of date.
	r.network.hold(func(m message) bool { return m.caller == r.stale || m.callee == r.stale && m.lastEntry > 0 })
	r.await(r.stale.name+" steps down", func() bool { return r.stats(r.stale).State == "Follower" })
	r.notef(r.stale, "hears from the new leader and steps down")
	r.within(time.Second, r.hasResponse)
	r.judge("waited, but could not prove that it was still the leader",
		"Your code probably ignores the error of the future. If Barrier or Apply fails, return an error instead of reading the table.")
}

// askNodeWithoutLeader asks a node that cannot redirect the request.
func askNodeWithoutLeader(r *round) {
	r.restoreOldTable()
	r.sendRequest()
	r.elect(r.stale)
	r.judge("knew no leader", "A node that knows no leader cannot know the state of a lease either. Return errNoLeader instead of reading the table.")
}

// askNewLeader elects a node that has the change in its log, but cannot commit and apply it yet.
func askNewLeader(r *round) {
	r.restoreOldTable()
	r.network.hold(entries)
	r.notef("network", "delays log entries, but delivers votes and heartbeats")
	r.elect(r.stale)
	r.await("the new leader has appended its first entry", func() bool { return r.stats(r.stale).LastTerm == r.term })
	r.sleep(pollInterval) // An entry that the solution appends after each election is not a reaction to the request.
	r.offer()
	r.judge("has just been elected", "The node really is the leader, but it has not applied the old entries yet. It learns that they are "+
		"committed only when it commits an entry of its own term (section 8 of the Raft paper). VerifyLeader does not wait for that. "+
		"Barrier does, so read the table only after it has returned, or make the decision inside Apply.")
}

// askWithLateAcknowledgement gives a deposed leader an acknowledgement from before the election,
// as happens when it waits in a socket while the leader's process is paused.
func askWithLateAcknowledgement(r *round) {
	r.network.hold(func(m message) bool { return m.caller == r.stale && m.response })
	r.await("an acknowledgement is delayed", r.network.isHolding)
	r.notef("network", "delays a follower's acknowledgement of a heartbeat from %s", r.stale)
	r.replaceLeader()
	r.offer()
	r.network.hold(func(m message) bool { return m.callee == r.stale || m.caller == r.stale && !m.response })
	r.notef("network", "delivers the old acknowledgement to %s", r.stale)
	r.awaitReaction()
	r.judge("had been deposed", "The node took an acknowledgement from before the election as proof that it still leads. VerifyLeader has "+
		"this weakness: it also counts responses to heartbeats that were sent before the call. Commit an entry instead, with Barrier or a command.")
}

// askBehindEarlierRead gives a deposed leader the acknowledgement of an entry that an earlier get has appended.
func askBehindEarlierRead(r *round) {
	last := r.stats(r.stale).LastIndex
	r.network.hold(func(m message) bool { return m.caller == r.stale && m.response && m.lastEntry > last })
	earlier := r.sendLater(r.stale, get(r.name))
	if !r.within(time.Second, r.network.isHolding) { // A solution may serve a get without an entry.
		r.excuse()
		r.network.heal()
		return
	}
	r.notef("network", "delays a follower's acknowledgement of the entry of that get")
	r.replaceLeader()
	r.offer()
	r.network.hold(func(m message) bool { return m.callee == r.stale || m.caller == r.stale && !m.response })
	r.notef("network", "delivers the old acknowledgement to %s", r.stale)
	r.within(time.Second, func() bool { return len(earlier) > 0 })
	r.awaitReaction()
	r.judge("had been deposed", "The request shared a barrier that had been appended before the request arrived. Such a barrier proves "+
		"only that the node was the leader at an earlier time.")
}
