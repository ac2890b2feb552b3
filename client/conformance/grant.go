package conformance

import (
	"net/http"
	"slices"
	"time"
)

// grant is a lease that a driver has reported as acquired.
type grant struct {
	d     *driver
	id    int // of the acquire command
	name  string
	token uint64
}

// acquire sends an acquire command and returns its ID.
func (d *driver) acquire(name string, ttl, wait time.Duration) int {
	return d.send(command{Op: "acquire", Name: name, TTLMillis: ttl.Milliseconds(), WaitMillis: new(wait.Milliseconds())})
}

// hold acquires a lease that is free.
func (d *driver) hold(name string, ttl time.Duration) grant {
	return d.granted(d.acquire(name, ttl, 0))
}

// granted waits until an acquire has succeeded, and checks that the cluster agrees.
func (d *driver) granted(id int) grant { return d.accept(d.next(id)) }

// accept is like granted, for a reply that has already arrived.
func (d *driver) accept(r reply) grant {
	if r.Type == "error" && d.network != nil {
		if sent := d.network.sent("acquire"); len(sent) > 0 && sent[len(sent)-1].status == http.StatusTemporaryRedirect {
			d.t.violatef(CallFailed, "A follower redirected the acquire, and the driver wrote %s. After a 307, send the same request, with its body, to the URL in the Location header.", r.line)
		}
	}
	return d.confirm(d.mustHaveType(r, "acquired"))
}

// confirm checks a reply of the type "acquired" against the cluster.
func (d *driver) confirm(r reply) grant {
	g := d.grantOf(r)
	if l := d.t.lease(g.name); l.Token == 0 || l.Token != r.Token || l.Holder != r.Holder {
		d.t.violatef(WrongGrant, "The driver reported token %d and holder %q for %s, but in the cluster the lease is %s.", r.Token, r.Holder, g.name, describeLease(l))
	}
	return g
}

func (d *driver) grantOf(r reply) grant {
	c := d.sent[r.ID-1]
	g := grant{d: d, id: r.ID, name: c.Name, token: r.Token}
	if c.Slots != 0 {
		g.name = r.Name // the server chooses the slot
	}
	return g
}

// state asks the driver for the state of the grant.
func (g grant) state() string { return g.stateFrom(g.d.send(command{Op: "state", Of: g.id})) }

// stateFrom returns the state that is the reply to a command.
func (g grant) stateFrom(id int) string {
	d := g.d
	r, before := d.expect(id, "state"), d.states[g.id]
	if r.State != before {
		d.t.story.Notef(d.name, "says that %s (token %d) is %s", g.name, g.token, r.State)
	}
	d.states[g.id] = r.State
	switch {
	case !slices.Contains([]string{held, uncertain, lost, released}, r.State):
		d.t.failf("The driver wrote %s, but a state must be held, uncertain, lost or released.", r.line)
	case before == lost && believesHeld(r.State):
		d.t.violatef(Revived, "The client said that %s was lost, and later that it is %s. %s", g.name, r.State, ruleLossIsFinal)
	}
	return r.State
}

// release releases the grant, and checks that the log records the release.
func (g grant) release() {
	g.d.expect(g.d.send(command{Op: "release", Of: g.id}), "done")
	g.mustBeReleased("The driver reported that the release was done")
	if state := g.state(); state != released {
		g.d.t.violatef(WrongState, "After a release, the state of %s must be released, but the client says %s.", g.name, state)
	}
}

// releaseEnded releases a grant that the cluster has already ended. The client may report the loss.
func (g grant) releaseEnded() {
	if r := g.d.next(g.d.send(command{Op: "release", Of: g.id})); r.Type != "done" && r.Error != "LeaseLost" {
		g.d.t.violatef(WrongError, "The grant of %s had already ended, so its release must succeed or fail with LeaseLost, but the driver wrote %s.", g.name, r.line)
	}
}

// mustReportNothing checks that the driver has written no further reply for a grant that has ended.
func (g grant) mustReportNothing(rule string) {
	if r, ok := g.d.take(g.id); ok {
		g.d.t.focus(g.name)
		g.d.t.violatef(ExtraLoss, "The client already knew that the grant of %s had ended, but the driver wrote %s. %s", g.name, r.line, rule)
	}
}

// mustBeReleased checks that a release has ended the grant. when begins the explanation.
func (g grant) mustBeReleased(when string) {
	t := g.d.t
	t.focus(g.name)
	for _, e := range t.events(g.name, 0) {
		if e.Kind == "released" && e.Token == g.token {
			return
		}
	}
	t.violatef(NotReleased, "%s, but the log has no release of token %d, and %s is %s.", when, g.token, g.name, describeLease(t.lease(g.name)))
}

// mustLast checks that both the client and the cluster keep the grant for a duration. rule explains
// what the client must do to achieve that.
func (g grant) mustLast(duration time.Duration, rule string) {
	t := g.d.t
	for end := time.Now().Add(duration); ; t.sleep(200 * time.Millisecond) {
		l := t.lease(g.name)
		switch state := g.state(); {
		case !believesHeld(state):
			t.violatef(GaveUp, "The client says that %s is %s, although it could have kept the lease. %s", g.name, state, rule)
		case l.Token != g.token:
			t.violatef(Expired, "The client says that %s is %s with token %d, but in the cluster the lease is %s. %s", g.name, state, g.token, describeLease(l), rule)
		case state == held && time.Now().After(end):
			return
		case time.Since(end) > patience:
			t.violatef(StaysUncertain, "The client keeps saying that %s is uncertain. A confirmed renewal makes a lease held again.", g.name)
		}
	}
}

// mustBeLostBeforeRival waits until the grant has expired and a rival has the lease. By then, the
// client must have given it up. rule explains the mistake that the scenario looks for.
func (g grant) mustBeLostBeforeRival(rule string) {
	rival := g.d.t.rivalWaits(g.name)
	g.mustBeLost(g.state(), rival.Token, rule)
}

// started returns a time by which the cluster had last started the TTL of the grant. A retried
// acquire does not restart it.
func (g grant) started() time.Time {
	var at time.Time
	for _, r := range g.d.network.sent("acquire") {
		if r.succeeded("acquire") && r.name == g.name && at.IsZero() {
			at = r.responded
		}
	}
	for _, r := range g.d.network.sent("renew") {
		if r.succeeded("renew") && r.responded.After(at) {
			at = r.responded
		}
	}
	return at
}

// mustBeLostByDeadline is mustBeLostBeforeRival for a grant for which nothing has been confirmed
// that was sent after start. It also reads the state at the latest time that the client's deadline
// can have, which shows a deadline that is only slightly late.
//
// A slow machine delays that reading, which cannot fail a correct client. But from the time tooLate
// on, a client with the mistake says "lost" too, so a later reading proves nothing.
func (g grant) mustBeLostByDeadline(start, tooLate time.Time, rule string) {
	t := g.d.t
	t.sleep(time.Until(start.Add(validity(g.ttl()))))
	atDeadline := g.state()
	if late := time.Since(tooLate); late >= 0 {
		t.missf("the state at the client's deadline was read %v too late to show a late deadline", late.Round(time.Millisecond))
	}
	g.mustBeLostBeforeRival(rule)
	if believesHeld(atDeadline) {
		t.violatef(NoMargin, "The client said that %s is %s during the last twentieth of the TTL. Give up a lease that much earlier, because the server's clock may run faster than the client's. %s", g.name, atDeadline, rule)
	}
}

// mustCountFromSend checks the deadline of a grant whose last confirmation was delayed.
func (g grant) mustCountFromSend(delay time.Duration) {
	start := g.started()
	g.mustBeLostByDeadline(start, start.Add(delay+validity(g.ttl())), ruleCountFromSend)
}

func (g grant) ttl() time.Duration { return g.d.calls[g.id-1].TTL }

// validity returns how long a confirmed request lets a client hold a lease.
func validity(ttl time.Duration) time.Duration { return ttl - ttl/20 }

// mustBeLost checks a state that the driver reported after a rival had received rivalToken.
func (g grant) mustBeLost(state string, rivalToken uint64, rule string) {
	if believesHeld(state) {
		g.d.t.violatef(TwoHolders, "Two holders: the cluster had granted %s to a rival (token %d), and afterwards the client still said that its token %d is %s. %s",
			g.name, rivalToken, g.token, state, rule)
	}
	if state != lost {
		g.d.t.violatef(WrongState, "The grant of %s has ended without a release, so its state must be lost, but the client says %s.", g.name, state)
	}
}

// expectLoss waits until the driver reports, without being asked, that the grant is lost.
func (g grant) expectLoss() {
	g.expectLossWithin(patience, "A client must tell the program about a loss, so that the program can stop its work.")
}

func (g grant) expectLossWithin(timeout time.Duration, rule string) reply {
	r, ok := g.d.await(timeout, g.id)
	if !ok || r.Type != "lost" {
		g.d.t.violatef(SilentLoss, "The grant of %s has ended, but the driver did not write a reply of the type \"lost\" for %s within %v. %s",
			g.name, g.d.describe(g.id), timeout, rule)
	}
	return r
}

// pauseClient pauses the driver's process, as an incident in the story of this grant.
func (g grant) pauseClient() {
	g.d.t.story.Notef("fault", "the client's process is paused")
	g.d.t.record(Incident{Kind: ClientPaused, Lease: g.name})
	g.d.process.Pause()
}

func (g grant) resumeClient() {
	g.d.t.story.Notef("fault", "the client's process resumes")
	g.d.t.record(Incident{Kind: ClientResumed, Lease: g.name})
	g.d.process.Resume()
}
