package conformance

import (
	"net/http"
	"path/filepath"
	"time"

	"leasehold/client/localcluster"
)

// This file has the scenarios in which a client must act on what it knows, and admit what it does not
// know.

// mustKnowLoss checks a grant with the long TTL, whose next renewal is minutes away, after the client
// has shown the program a sign of its end.
func (g grant) mustKnowLoss(sign string) {
	const rule = "A lease is lost as soon as the client learns that its grant has ended, and not only at its next renewal."
	if state := g.state(); state != lost {
		g.d.t.violatef(WrongState, "%s, and then said that %s (token %d) is %s. %s", sign, g.name, g.token, state, rule)
	}
	g.expectLoss()
}

func knownEnd(t *trial) {
	d := t.startDriver(command{})
	untouched := d.hold("jobs/untouched", longTTL)

	g := d.hold("jobs/refused", longTTL)
	t.revoke(g.name, g.token)
	t.rivalHolds(g.name)
	d.expectError(d.acquire(g.name, longTTL, 0), "NotAcquired", "a rival holds the lease")
	g.mustKnowLoss("The client reported that a rival holds the lease")

	g = d.hold("jobs/observed", longTTL)
	t.revoke(g.name, g.token)
	d.expect(d.send(command{Op: "observe", Name: g.name}), "leader")
	g.mustKnowLoss("The client reported that the lease is free")

	g = d.hold("jobs/watched", longTTL)
	id := d.send(command{Op: "watch", Prefix: g.name, Since: g.token})
	t.revoke(g.name, g.token)
	for d.expect(id, "event").Kind != "revoked" {
	}
	g.mustKnowLoss("The client delivered the event of the revoke")

	untouched.mustLast(0, "The end of one grant says nothing about other leases.")
}

func restore(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, longTTL)
	n, backup, data := t.cluster.leader(), filepath.Join(t.dir, "backup"), filepath.Join(t.dir, "restored")
	t.runProgram("snapshot", "save", "--server", n.Address, backup)
	for _, each := range t.cluster.Nodes {
		t.cluster.kill(each)
	}
	t.story.Notef("fault", "the cluster is restored from a backup on node %s, which ends all grants", n.ID)
	t.runProgram("snapshot", "restore", "--id", n.ID, "--address", n.Address, "--data", data, backup)
	n.Args = localcluster.ServeArgs(n.Member, data, t.cluster.Members)
	t.cluster.start(n)
	t.cluster.leader()

	next := d.hold("jobs/other", longTTL)
	g.mustKnowLoss("The client accepted a grant from a restored cluster, which has another X-Leasehold-Life")
	next.mustLast(0, "A restore ends only the grants that were made before it.")
}

// noLeader is the response of a node that cannot serve a request.
var noLeader = fate{status: http.StatusServiceUnavailable, body: `{"status":503,"code":"no_leader","detail":"the node knows no leader"}`}

// loseLeaderAfterGrant lets the nodes serve requests until they have made a grant. The response with
// that grant gets the given fate.
func loseLeaderAfterGrant(d *driver, f fate) {
	granted := false
	d.network.inject("after the next grant, all nodes respond that they know no leader", func(r request) fate {
		switch {
		case granted:
			return noLeader
		case r.succeeded("acquire"):
			granted = true
			return f
		}
		return fate{}
	})
}

// unconfirmedGrant makes the client wait for longer than the TTL, so that it cannot use the grant
// without a renewal.
func unconfirmedGrant(t *trial) {
	const ttl, wait = shortTTL / 2, 2 * shortTTL
	d := t.startDriver(shortTimeout)
	rival := t.rivalHolds(job)
	id := d.acquire(job, ttl, wait)
	t.awaitQueue(job, 1)
	t.sleep(ttl)
	loseLeaderAfterGrant(d, fate{})
	t.rivalReleases(rival)
	r := d.next(id)
	received := false
	for _, sent := range d.network.sent("acquire") {
		received = received || sent.succeeded("acquire") && sent.answered
	}
	switch {
	case !received:
		t.missf("the client's wait had ended before the grant reached it")
	case r.Error != "OutcomeUnknown":
		t.violatef(WrongError, "The client received a grant, and no node could serve the renewal that confirms it. The acquire has taken effect, so it must fail with OutcomeUnknown, but the driver wrote %s.", r.line)
	}
}

// orphanedGrant has an outage that outlasts the few lookups with which a client looks for the grant
// of a failed acquire.
func orphanedGrant(t *trial) {
	const outage = 18 * time.Second
	d := t.startDriver(shortTimeout)
	loseLeaderAfterGrant(d, fate{drop: true})
	id := d.acquire(job, longTTL, 0)
	t.awaitFault(d.network, "acquire")
	d.expectError(id, "OutcomeUnknown", "the response was lost, and no node could serve the retries")
	t.linger(outage)
	if t.lease(job).Token == 0 {
		t.missf("the failed acquire left no grant behind")
	}
	d.network.heal()
	r := d.next(d.acquire(job, longTTL, 0))
	if r.Error == "NotAcquired" {
		t.violatef(CallFailed, "The client is refused because of the grant of its own failed acquire: %s. Remember the request_id of such an acquire, and release a grant that shows this ID.", r.line)
	}
	d.accept(r)
}
