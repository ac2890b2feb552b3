package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"leasehold/internal/story"
)

// This file has the scenarios in which nodes fail, or responses are lost or wrong.

func holdThroughFailover(fail func(*cluster, *node)) func(*trial) {
	return func(t *trial) {
		const ttl = 8 * time.Second
		// The leader is listed first, which shows a client that uses only the first server.
		nodes := t.cluster.followersFirst()
		slices.Reverse(nodes)
		d := t.startDriverOn(t.newNetwork(nodes), t.config.Driver, command{})
		g := d.hold(job, ttl)
		fail(t.cluster, t.cluster.leader())
		leader := t.cluster.leader()
		t.story.Notef("cluster", "%s is the new leader", leader.ID)
		t.record(Incident{Kind: NewLeader, Node: leader.ID})
		g.mustLast(ttl+time.Second, "When a node does not respond, or responds with 503 or 504, send the request to the other nodes until the deadline. Limit each attempt, because a paused node never responds.")
		g.release()
	}
}

// loseResponse drops the next successful response to an operation.
func loseResponse(d *driver, op string) {
	d.network.inject("the response to the next "+op+" will be lost", once(func(r request) bool { return r.succeeded(op) }, fate{drop: true}))
}

func lostAcquireResponse(t *trial) {
	d := t.startDriver(command{})
	loseResponse(d, "acquire")
	id := d.acquire(job, longTTL, 0)
	t.awaitFault(d.network, "acquire")
	r := d.next(id)
	mustKeepRequestID(d)
	if r.Type != "acquired" {
		t.violatef(CallFailed, "The cluster granted %s, the response was lost, and the driver wrote %s. After a broken connection, send the same request again.", job, r.line)
	}
	g := d.confirm(r)
	g.release()

	d.hold(job, longTTL) // fails with request_ended if a new call reuses the ID
}

// mustKeepRequestID checks that all acquires so far have had the same request ID.
func mustKeepRequestID(d *driver) {
	sent := d.network.sent("acquire")
	for _, r := range sent {
		switch {
		case r.requestID == "":
			d.t.violatef(BadRequestID, "The client sent an acquire without a request_id. Send a random ID, so that the server can recognize a retry and return the grant that it has already made.")
		case r.requestID != sent[0].requestID:
			d.t.violatef(BadRequestID, "The client retried an acquire with a new request ID (first %q, then %q), so the server treated the retry as another request. Choose the request_id once per call, and keep it for every retry.",
				story.OneLine(sent[0].requestID), story.OneLine(r.requestID))
		}
	}
}

// restartedClient shows request IDs that are unique only within a process, such as those from a
// counter. It compares the IDs itself, because the server would notice the repetition only if both
// processes used the same holder name.
func restartedClient(t *trial) {
	first := t.startDriver(command{})
	first.hold(job, longTTL).release()
	first.process.Kill()
	t.story.Notef("fault", "the client's process is killed and started again")
	t.record(Incident{Kind: ClientRestarted})
	before := first.network.sent("acquire")

	second := t.startDriverOn(first.network, t.config.Driver, command{})
	r := second.next(second.acquire(job, longTTL, 0))
	for _, again := range second.network.sent("acquire")[len(before):] {
		if again.requestID != "" && slices.ContainsFunc(before, func(old request) bool { return old.requestID == again.requestID }) {
			t.violatef(ReusedRequestID, "After a restart, the client used the request ID %q again. If the holder name is the same too, the server takes the new acquire for a retry, and refuses it with request_ended. Choose a random ID instead of counting.", story.OneLine(again.requestID))
		}
	}
	second.accept(r)
}

func lostRenewalResponse(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, shortTTL)
	loseResponse(d, "renew")
	t.awaitFault(d.network, "renewal")
	g.mustLast(shortTTL+time.Second, "A renewal without a response is not a loss. Retry it until the deadline.")
	g.release()
}

// finalLoss lets renewals take effect without the client learning that they did. The grant thus
// outlives the client's deadline, and a renewal after the loss would succeed.
func finalLoss(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, shortTTL)
	d.network.inject("the responses to all renewals are lost", func(r request) fate { return fate{drop: r.succeeded("renew")} })
	g.expectLoss()
	d.network.heal()
	if t.lease(job).Token != g.token {
		t.missf("the grant had expired before the network worked again, so no renewal could revive it")
	}
	for end := time.Now().Add(shortTTL); time.Now().Before(end); t.sleep(200 * time.Millisecond) {
		if state := g.state(); believesHeld(state) {
			t.violatef(Revived, "The client reported the loss of %s, and later said that it is %s. %s", job, state, ruleLossIsFinal)
		}
	}
}

func lostReleaseResponse(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, longTTL)
	// Losing the request first shows a client that does not retry, even if it hides the error.
	loseRequest := once(func(r request) bool { return r.op == "release" }, fate{drop: true})
	loseResult := once(func(r request) bool { return r.succeeded("release") }, fate{drop: true})
	d.network.inject("the next release will be lost, and then the response to its retry", func(r request) fate {
		if r.status == 0 {
			return loseRequest(r)
		}
		return loseResult(r)
	})
	if r := d.next(d.send(command{Op: "release", Of: g.id})); r.Type != "done" {
		t.violatef(CallFailed, "The connection of a release broke, and the driver wrote %s. Send the release again; the server responds with 200 even if an earlier attempt has ended the grant.", r.line)
	}
	g.mustBeReleased("The first release was lost, and the driver reported that the release was done")
}

// unconfirmedRelease lets a release take effect without the client ever learning that it did.
func unconfirmedRelease(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, longTTL)
	d.network.inject("the responses to all releases are lost", func(r request) fate { return fate{drop: r.succeeded("release")} })
	id := d.send(command{Op: "release", Of: g.id})
	t.awaitFault(d.network, "release")
	rival := t.rivalHolds(job)
	d.next(id) // the client may report the failure or ignore it
	if state := g.state(); state != released {
		g.mustBeLost(state, rival.Token, ruleEndFirst)
	}
}

func hangingRenewal(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, shortTTL)
	d.network.inject("the next renewal will hang", once(func(r request) bool { return r.op == "renew" }, fate{swallow: true}))
	t.awaitFault(d.network, "renewal")
	g.mustLast(shortTTL+time.Second, "Do not let one renewal use up the time until the deadline. Give it a shorter timeout, or send another renewal while it is in flight.")
}

// replayedGrant lets the client learn of its grant from a retry, and lets no renewal through. A
// correct client either counts from its first attempt, or does not report the grant at all.
func replayedGrant(t *trial) {
	d := t.startDriver(command{})
	loseGrant := once(func(r request) bool { return r.succeeded("acquire") }, fate{delay: slowResponse, drop: true})
	d.network.inject("the response to the next acquire will be lost after a delay, and all renewals are lost", func(r request) fate {
		if r.op == "renew" {
			return fate{swallow: true}
		}
		return loseGrant(r)
	})
	id := d.acquire(job, shortTTL, 0)
	t.awaitFault(d.network, "acquire")
	rival := t.rivalWaits(job)
	expired := time.Now()
	if r := d.next(id); r.Type == "acquired" {
		g, asked := d.grantOf(r), time.Now()
		g.mustBeLost(g.state(), rival.Token, "The response had \"replayed\":true, so the TTL began with an earlier attempt. Count from before the first attempt, or renew the grant before you return it.")
		// A client that counts from its retry gives up the lease at most slowResponse later.
		if late := expired.Sub(g.started()) - shortTTL + time.Since(asked); late > slowResponse/2 {
			t.missf("the state was read only %v after the TTL had passed", late.Round(time.Millisecond))
		}
	}
}

// shortTimeout is the timeout of a call in the scenarios that wait for a call to fail.
var shortTimeout = command{TimeoutMillis: 2000}

func noServer(t *trial) {
	d := t.startDriver(shortTimeout)
	for _, n := range t.cluster.Nodes {
		t.cluster.kill(n)
	}
	d.expectError(d.acquire(job, shortTTL, 0), "Unavailable", "every connection was refused, so nothing was sent")
}

func giveUp(t *trial) {
	d := t.startDriver(shortTimeout)
	d.network.inject("all acquires are lost", func(r request) fate { return fate{swallow: r.op == "acquire"} })
	d.expectError(d.acquire(job, longTTL, 0), "OutcomeUnknown", "the request was sent and no response came within timeout_ms")
	t.sleep(500 * time.Millisecond) // for requests that were sent just before the call returned
	returned := time.Now()
	d.network.heal()
	t.linger(4 * time.Second)
	if late := d.network.sentSince("acquire", returned); len(late) > 0 {
		t.violatef(LateRetry, "The client sent an acquire after the call had failed. Nobody would use or release its grant, so stop all retries before you return.")
	}
}

func falseGrant(t *trial) {
	d := t.startDriver(shortTimeout)
	for _, forge := range []func(request) string{
		func(request) string { return "" },
		func(request) string { return "<html>Welcome</html>" },
		func(request) string { return `{"status":"ok"}` },
		func(r request) string { return forgedGrant("another/lease", r.holder, 7) },
		func(r request) string { return forgedGrant(r.name, "another-holder", 7) },
		func(r request) string { return forgedGrant(r.name, r.holder, 0) },
	} {
		d.network.inject("another server responds to acquires and renewals", func(r request) fate {
			if r.op != "acquire" && r.op != "renew" {
				return fate{}
			}
			return fate{status: http.StatusOK, body: forge(r)}
		})
		if r := d.next(d.acquire(job, shortTTL, 0)); r.Type != "error" {
			t.violatef(FalseGrant, "The cluster never received the acquire, but the driver wrote %s. %s", r.line, ruleFitsRequest)
		}
		t.awaitFault(d.network, "acquire")
	}
	d.network.heal()
	d.hold(job, shortTTL)
}

func falseRenewal(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, shortTTL)
	count := 0
	d.network.inject("another server responds to renewals", func(r request) fate {
		if r.op != "renew" {
			return fate{}
		}
		bodies := []string{`{"status":"ok"}`, forgedGrant(r.name, r.holder, r.token+1), forgedGrant("another/lease", r.holder, r.token)}
		count++
		return fate{status: http.StatusOK, body: bodies[count%len(bodies)]}
	})
	t.awaitFault(d.network, "renewal")
	g.mustBeLostBeforeRival(ruleFitsRequest)
}

// forgedGrant returns a body that has the form of a response to acquire, renew and renew-many.
func forgedGrant(name, holder string, token uint64) string {
	fields := fmt.Sprintf(`"name":%q,"holder":%q,"token":%d,"generation":1,"ttl_ms":%d,"remaining_ms":%[4]d`, name, holder, token, shortTTL.Milliseconds())
	return fmt.Sprintf(`{%s,"results":[{%[1]s,"renewed":true}],"term":2,"index":%d}`, fields, token)
}
