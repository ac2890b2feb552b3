package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"time"
)

// This file has the scenarios about how a client finds the leader. Their failures have no class, so
// they are inconclusive if the machine has stalled.

// startFinder starts a driver whose first server is the leader, or skips the scenario.
func (t *trial) startFinder() *driver {
	nodes := t.cluster.followersFirst()
	slices.Reverse(nodes)
	d := t.startDriverOn(t.newNetwork(nodes), t.config.Driver, command{})
	d.skipUnlessFinder()
	return d
}

func (d *driver) skipUnlessFinder() {
	if !d.findsLeader {
		d.t.skip(`the reply to open does not contain "finds_leader":true`)
	}
}

func firstRequest(t *trial) {
	const late = 300 * time.Millisecond
	d := t.startFinder()
	begun := time.Now()
	d.expect(d.acquire(job, longTTL, 0), "acquired")
	switch sent := d.network.all(); {
	case len(sent) == 1 && d.network.dials.Load() == 1:
	case len(sent) > 0 && sent[0].op == "acquire" && time.Since(begun) >= late:
		t.missf("the acquire was late, so the client was allowed to send further requests")
	default:
		t.failf("The client needed %d requests and %d connections for its first acquire. Send only the acquire, with X-Leasehold-Servers, and accept a response with X-Leasehold-Listed.", len(sent), d.network.dials.Load())
	}
}

func acquireAtPausedLeader(t *trial) {
	const limit, probeInterval, spareRequests = 1500 * time.Millisecond, 100 * time.Millisecond, 8
	d := t.startFinder()
	d.hold("jobs/first", longTTL)
	t.cluster.pause(t.cluster.leader())
	before, begun := len(d.network.all()), time.Now()
	id := d.acquire(job, longTTL, 0)
	leader := t.cluster.leader()
	elected := time.Now()
	d.granted(id)
	if sent, took := len(d.network.all())-before, time.Since(begun); sent > spareRequests+int(took/probeInterval) {
		t.failf("The client sent %d requests in %v. While a request is late, send at most one GET /v1/status every %v, and repeat the request only at a new leader.", sent, took.Round(time.Millisecond), probeInterval)
	}
	inTime := func(r request) bool { return r.node == leader && r.at.Sub(elected) < limit }
	if !slices.ContainsFunc(d.network.sentSince("acquire", begun), inTime) {
		t.failf("The acquire had not reached the new leader %v after the election. When a request is late, ask one other server who leads, instead of waiting for a timeout.", limit)
	}
	if elected.Sub(begun) > limit {
		t.missf("the election took so long that a client could pass by waiting for a timeout")
	}
}

func deadConnections(t *trial) {
	d := t.startFinder()
	g := d.hold(job, shortTTL)
	d.network.inject("acquires are slow, so that the client opens several connections", func(r request) fate {
		if r.succeeded("acquire") {
			return fate{delay: 200 * time.Millisecond}
		}
		return fate{}
	})
	var ids []int
	for i := range 12 {
		ids = append(ids, d.acquire(fmt.Sprintf("jobs/%d", i), longTTL, 0))
	}
	for _, id := range ids {
		d.expect(id, "acquired")
	}
	forgotten := time.Now()
	d.network.inject("all open connections go silent, but new connections work", func(r request) fate { return fate{swallow: r.dialed.Before(forgotten)} })
	t.awaitFault(d.network, "renewal")
	g.mustLast(shortTTL, "When a request is late and its server has been silent since, close the idle connections to that server, and repeat the renewal on a new connection.")
}

const ruleCheckWait = "A side request may reach another node than the wait. So look up the waiting request every 2 s, and send it again if it is not queued or the leader has changed."

// waitBehindBalancer gives the client only the address of a TCP load balancer. The first connection leads to
// the leader, and all later connections lead to a follower.
func waitBehindBalancer(t *trial) {
	nodes := t.cluster.followersFirst()
	n, next := t.newNetwork(nodes), t.cluster.leader()
	balancer := n.newProxy(func() (target *node) {
		target, next = next, nodes[0]
		return target
	})
	balancer.serve()
	d := t.launchDriver(t.config.Driver, command{}, "LEASEHOLD_SERVER="+balancer.address)
	d.network = n
	d.skipUnlessFinder()
	rival, id, position := startWaiting(d, longTTL)
	t.sleep(time.Second)
	copies := len(n.sent("acquire"))
	t.sleep(5 * time.Second)
	if more := len(n.sent("acquire")) - copies; more > 1 {
		t.failf("The client repeated its acquire %d times during a healthy wait, and each copy costs a log entry. %s", more, ruleCheckWait)
	}
	t.cluster.pause(t.cluster.leader())
	t.story.Notef("cluster", "%s is the new leader", t.cluster.leader().ID)
	mustKeepPosition(d, rival, id, position, 7*time.Second, ruleCheckWait)
}

func waitOnDeadConnection(t *trial) {
	d := t.startFinder()
	rival, id, _ := startWaiting(d, longTTL)
	d.network.inject("the connection of the wait goes silent", once(func(r request) bool { return r.succeeded("acquire") }, fate{swallow: true}))
	t.rivalReleases(rival)
	t.awaitFault(d.network, "waiting acquire")
	r, ok := d.await(8*time.Second, id)
	if !ok {
		t.failf("The lease was granted, but the client still waits on a dead connection. %s", ruleCheckWait)
	}
	d.accept(r).release()
}

func overloadedLeader(t *trial) {
	const body = `{"status":503,"code":"overloaded","detail":"this node is overloaded","retry_after_ms":1000}`
	const rule = "After the code overloaded, keep the connection, and retry on it after 0.5 to 1.5 times retry_after_ms."
	d := t.startFinder()
	d.hold("jobs/first", longTTL)
	begun := time.Now()
	d.network.inject("the leader will refuse the next acquire as overloaded", once(func(r request) bool { return r.op == "acquire" }, fate{status: http.StatusServiceUnavailable, body: body, overloaded: true}))
	d.hold(job, longTTL)
	sent := d.network.sentSince("acquire", begun)
	refused, retry := sent[0], sent[len(sent)-1]
	if len(sent) != 2 || retry.node != refused.node || !retry.dialed.Before(refused.at) {
		t.failf("The client did not simply retry the acquire at the overloaded leader. %s", rule)
	}
	if pause := retry.at.Sub(refused.at); pause < 490*time.Millisecond || pause > 1500*time.Millisecond+slack("") {
		t.failf("The leader asked for a pause of 1s, and the client retried after %v. %s", pause.Round(time.Millisecond), rule)
	}
}
