package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"leasehold/httpapi/wire"
)

// This file has the scenarios in which the client waits in the queue of a lease.

// startWaiting lets the rival hold the lease, and queues the client behind it.
func startWaiting(d *driver, ttl time.Duration) (rival wire.Grant, id int, position wire.Waiter) {
	rival = d.t.rivalHolds(job)
	id = d.acquire(job, ttl, longWaitTime)
	return rival, id, d.t.awaitQueue(job, 1)
}

func waiters(t *trial) {
	d := t.startDriver(command{})
	other := d.hold("jobs/other", shortTTL)
	rival, first, _ := startWaiting(d, longTTL)
	ids := []int{first}
	for len(ids) < 3 {
		ids = append(ids, d.acquire(job, longTTL, longWaitTime))
		t.awaitQueue(job, len(ids))
	}
	other.mustLast(shortTTL, "A renewal must not wait for a connection that a waiting request occupies.")
	t.rivalReleases(rival)
	for i, id := range ids {
		g := d.granted(id)
		for _, later := range ids[i+1:] {
			if r, ok := d.take(later); ok {
				t.failf("The driver wrote %s while an earlier waiter holds the lease. Each call waits for a grant of its own.", r.line)
			}
		}
		g.release()
	}
}

func waitTimeout(t *trial) {
	const wait = 4 * time.Second // longer than an attempt, and than the timeout of the call
	d := t.startDriver(shortTimeout)
	t.rivalHolds(job)
	begun := time.Now()
	r := d.expectError(d.acquire(job, shortTTL, wait), "NotAcquired", "a rival held the lease during the whole wait")
	if r.Code != "wait_timeout" {
		t.failf("The error must have the code \"wait_timeout\" from the server's response, but the driver wrote %s.", r.line)
	}
	if took := time.Since(begun); took < wait*9/10 {
		t.failf("The client gave up after %v, but it was asked to wait for %v.", took.Round(time.Millisecond), wait)
	}
	mustKeepRequestID(d)
}

func waitBeyondTTL(t *trial) {
	d := t.startDriver(command{})
	rival, id, _ := startWaiting(d, shortTTL)
	t.sleep(shortTTL + time.Second)
	t.rivalReleases(rival)
	d.granted(id).mustLast(shortTTL+time.Second, "After a wait, a deadline that counts from the acquire has already passed. Renew the grant before you return it, and count from that renewal.")
}

// staleWaitedGrant delays the response to a wait, and lets no renewal through until the grant has
// expired. The client cannot know that the response was delayed.
func staleWaitedGrant(t *trial) {
	d := t.startDriver(command{})
	rival, id, _ := startWaiting(d, shortTTL)
	t.sleep(shortTTL) // a deadline that counts from the acquire is now useless
	d.network.inject("the response to the wait will be slow, and all renewals are lost", func(r request) fate {
		if r.succeeded("acquire") {
			return fate{delay: shortTTL / 2}
		}
		return fate{swallow: r.op == "renew"}
	})
	t.rivalReleases(rival)
	t.awaitFault(d.network, "waiting acquire")
	rival = t.rivalWaits(job)
	// A correct client may also continue to wait, or fail.
	if r, ok := d.await(time.Second, id); ok && r.Type == "acquired" {
		g := d.grantOf(r)
		g.mustBeLost(g.state(), rival.Token, "The client trusted a waited grant without renewing it. The TTL began at the moment of the grant, which a waiting client does not know, so renew once before you return the lease.")
	}
}

// mustKeepPosition checks that the client's request stays in the queue for a duration, and that it
// gets the lease afterwards.
func mustKeepPosition(d *driver, rival wire.Grant, id int, position wire.Waiter, duration time.Duration, rule string) {
	t := d.t
	for end := time.Now().Add(duration); time.Now().Before(end); t.sleep(200 * time.Millisecond) {
		if r, ok := d.take(id); ok {
			t.failf("The client should still be waiting, but the driver wrote %s. %s", r.line, rule)
		}
		if !slices.Equal(t.queue(job), []wire.Waiter{position}) {
			t.failf("The client has lost its position in the queue. %s", rule)
		}
	}
	t.rivalReleases(rival)
	d.granted(id).release()
}

func waitThroughFailover(fail func(*cluster, *node)) func(*trial) {
	return func(t *trial) {
		d := t.startDriver(command{})
		rival, id, position := startWaiting(d, longTTL)
		fail(t.cluster, t.cluster.leader())
		t.story.Notef("cluster", "%s is the new leader", t.cluster.leader().ID)
		mustKeepPosition(d, rival, id, position, 7*time.Second,
			"A new leader keeps a position for 5 s, so repeat the request there with the same request_id. To notice a paused node in time, look up the request every 2 s while you wait.")
	}
}

// longWait shortens the server's limit on wait_ms from ten minutes to a few seconds.
func longWait(t *trial) {
	const limit = 4 * time.Second
	d := t.startDriver(command{MaxRequestWaitMillis: limit.Milliseconds()})
	d.network.inject(fmt.Sprintf("wait_ms is limited to %v", limit), func(r request) fate {
		if r.wait <= limit {
			return fate{}
		}
		return fate{status: http.StatusBadRequest, body: `{"status":400,"code":"invalid_argument","field":"wait_ms","detail":"wait_ms must not exceed max_request_wait_ms"}`}
	})
	rival, id, position := startWaiting(d, longTTL)
	mustKeepPosition(d, rival, id, position, 5*limit/2,
		"Before wait_ms runs out, send the same request on a second connection, and close the first connection only later.")
}

func cancelWait(t *trial) {
	d := t.startDriver(command{})
	rival, id, _ := startWaiting(d, longTTL)
	d.send(command{Op: "cancel", Of: id})
	d.expect(id, "cancelled")
	if !t.poll(patience, func() bool { return len(t.queue(job)) == 0 }) {
		t.failf("The cancelled request is still in the queue of %s. Close its connection to give up the position.", job)
	}
	t.rivalReleases(rival)
	t.linger(time.Second)
	if l := t.lease(job); l.Token != 0 {
		t.failf("After the cancellation, %s is %s. Send no retry of a cancelled acquire.", job, describeLease(l))
	}
}

func cancelRace(t *trial) {
	d := t.startDriver(command{})
	rival, id, _ := startWaiting(d, longTTL)
	cancelAfterGrant(d, id, rival)
}

// cancelAfterGrant lets a waiting acquire succeed the rival, and cancels the acquire before the
// client has received that grant.
func cancelAfterGrant(d *driver, id int, rival wire.Grant) {
	t := d.t
	d.network.inject("the response to the wait will not arrive", func(r request) fate { return fate{swallow: r.succeeded("acquire")} })
	t.rivalReleases(rival)
	t.awaitFault(d.network, "waiting acquire")
	d.send(command{Op: "cancel", Of: id})
	d.expect(id, "cancelled")
	if !t.poll(patience, func() bool { return t.lease(rival.Name).Token == 0 }) {
		t.failf("The cluster granted %s just before the cancellation, and the grant is still live although nobody uses it. After giving up an acquire, look it up with GET /v1/requests/{request_id}, and release its grant.", rival.Name)
	}
}

func closeWhileWaiting(t *trial) {
	d := t.startDriver(command{})
	rival, id, _ := startWaiting(d, longTTL)
	d.expect(d.send(command{Op: "observe", Name: job}), "leader")
	d.expect(d.send(command{Op: "close"}), "done")
	if r := d.next(id); r.Type != "error" && r.Type != "cancelled" {
		t.failf("Closing the client must end its waits with an error or a cancellation, but the driver wrote %s.", r.line)
	}
	if !t.poll(patience, func() bool { return len(t.queue(job)) == 0 }) {
		t.failf("The client is closed, but its request is still in the queue of %s.", job)
	}
	t.rivalReleases(rival)
	d.expectExit()
}
