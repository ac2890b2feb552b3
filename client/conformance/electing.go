package conformance

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"leasehold/httpapi/wire"
)

// This file has the scenarios for elections, values and events.

// elect controls when the work of a leader ends: a driver reports "stopping" when its client asks
// the work to stop, but the work continues until the command "finish".
func elect(t *trial) {
	first, second := t.startDriver(command{}), t.startDriver(command{})
	campaign := func(d *driver) int {
		return d.send(command{Op: "elect", Name: job, TTLMillis: shortTTL.Milliseconds(), Value: d.name})
	}
	elected := func(d *driver, id int) uint64 {
		token := d.confirm(d.expect(id, "elected")).token
		if l := t.lease(job); l.Value != d.name {
			t.failf("The leader must publish the value %q, but the lease has the value %q.", d.name, l.Value)
		}
		return token
	}
	firstID := campaign(first)
	token := elected(first, firstID)
	secondID := campaign(second)
	t.awaitQueue(job, 1)

	first.send(command{Op: "cancel", Of: firstID})
	first.expect(firstID, "stopping")
	if t.poll(shortTTL+time.Second, func() bool { return t.lease(job).Token != token }) {
		t.failf("The first leader's grant ended while its work was still running. Keep renewing the lease until the work has returned, and release it only then.")
	}
	first.send(command{Op: "finish", Of: firstID})
	first.expect(firstID, "cancelled")
	grant{d: first, name: job, token: token}.mustBeReleased("The first election has ended")

	token = elected(second, secondID)
	t.revoke(job, token)
	second.expect(secondID, "stopping")
	if t.poll(time.Second, func() bool { return t.lease(job).Token != 0 }) {
		t.failf("The client acquired %s again while the work of its previous term was still running. Campaign again only after the work has returned.", job)
	}
	second.send(command{Op: "finish", Of: secondID})
	elected(second, secondID)
}

func observe(t *trial) {
	d := t.startDriver(command{})
	id := d.send(command{Op: "observe", Name: job})
	var highest, otherToken uint64
	// sees waits until the observer reports the true state. It may report earlier states first.
	sees := func() {
		want := t.lease(job)
		for end := time.Now().Add(patience); ; {
			r, ok := d.await(time.Until(end), id)
			switch {
			case !ok || r.Type != "leader":
				t.failf("%s is %s and has the value %q, but the observer did not report that. It wrote %s.", job, describeLease(want), want.Value, cmp.Or(r.line, "nothing more"))
			case r.Token != 0 && r.Token < highest:
				t.failf("The observer reported token %d after token %d.", r.Token, highest)
			case r.Token != 0 && r.Token == otherToken:
				t.failf("The observer of %s reported the holder of another lease, whose name has the same prefix.", job)
			}
			highest = max(highest, r.Token)
			if r.Token == want.Token && r.Holder == want.Holder && r.Value == want.Value {
				return
			}
		}
	}
	sees()
	otherToken = t.rivalHolds(job + "-other").Token
	rival := t.rivalAcquires(wire.AcquireRequest{Name: job, Value: "10.0.0.1:9000"})
	sees()
	t.story.Notef("suite", "the rival changes its value")
	_, err := t.cluster.API.Renew(t.ctx, wire.RenewRequest{Name: job, Holder: rival.Holder, Token: rival.Token, Value: new("10.0.0.2:9000 (Zürich)")})
	t.must(err, "change the rival's value")
	sees()
	t.cluster.kill(streamingNode(d))
	t.rivalReleases(rival)
	sees()
	d.send(command{Op: "cancel", Of: id})
	d.expect(id, "cancelled")
}

// streamingNode returns the node from which the client reads events.
func streamingNode(d *driver) *node {
	var n *node
	found := d.t.poll(patience, func() bool {
		for _, r := range d.network.sent("events") {
			if r.succeeded("events") {
				n = r.node
			}
		}
		return n != nil
	})
	if !found {
		d.t.failf("The client does not read GET /v1/events.")
	}
	return n
}

func setValue(t *trial) {
	d := t.startDriver(command{})
	g := d.hold(job, longTTL)
	set := func(value string) {
		d.expect(d.send(command{Op: "set_value", Of: g.id, Value: value}), "done")
		if l := t.lease(job); l.Value != value {
			t.failf("The driver reported that the value was set to %q, but the lease has the value %q.", value, l.Value)
		}
	}
	loseResponse(d, "renew")
	set("old value")
	set("new value")
	for _, r := range d.network.sent("renew") {
		if bytes.Contains(r.body, []byte("old value")) {
			t.story.Notef("fault", "a late copy of the request with the old value arrives at %s", r.node.ID)
			res, err := d.network.forward(t.ctx, &r)
			t.must(err, "deliver a late copy")
			res.Body.Close()
		}
	}
	if l := t.lease(job); l.Value != "new value" {
		t.failf("A late copy of a request changed the value back to %q. Send the index of the latest response in the header X-Leasehold-Unrenewed-Since with each change.", l.Value)
	}
	g.release()
}

func watch(t *trial) {
	const prefix = "jobs/"
	d := t.startDriver(command{})
	t.rivalHolds(prefix + "before")
	since := t.lease(job).Index
	round := 0
	// makeEvents appends three events, of which the last two belong to one entry.
	makeEvents := func() {
		round++
		t.rivalHolds(fmt.Sprintf("unwatched/%d", round))
		g := t.rivalAcquires(wire.AcquireRequest{Name: fmt.Sprintf("%s%d", prefix, round), LockDelayMillis: time.Minute.Milliseconds()})
		t.revoke(g.Name, g.Token)
	}
	makeEvents()
	d.network.inject("the first stream will end between two events of one entry", once(func(r request) bool { return r.succeeded("events") }, fate{cutEntry: true}))
	id := d.send(command{Op: "watch", Prefix: prefix, Since: since})
	seen := 0
	seesAll := func() {
		for _, want := range leaseEvents(t.events(prefix, since))[seen:] {
			got, ok := d.await(patience, id)
			for ok && got.Type == "event" && got.Name == "" { // such as a change of leader, which a client may omit
				got, ok = d.await(patience, id)
			}
			if got.Type != "event" || got.Index != want.Index || got.Kind != want.Kind || got.Name != want.Name {
				t.failf("The next event is %q for %s at index %d, but the driver wrote %s. Deliver the events of an entry only when its last event (without \"more\") has arrived. When a stream ends or is silent for 3 s, resume after the last complete entry at another node.",
					want.Kind, want.Name, want.Index, cmp.Or(got.line, "nothing"))
			}
			seen++
		}
	}
	seesAll()

	paused := streamingNode(d)
	t.cluster.pause(paused)
	makeEvents()
	seesAll()
	t.cluster.resume(paused)

	t.cluster.kill(streamingNode(d))
	makeEvents()
	seesAll()
	d.send(command{Op: "cancel", Of: id})
	for r := d.next(id); r.Type != "cancelled"; r = d.next(id) {
		if r.Type != "event" || r.Name != "" {
			t.failf("All events had been delivered, but the driver then wrote %s.", r.line)
		}
	}
}

func leaseEvents(all []wire.Event) []wire.Event {
	return slices.DeleteFunc(all, func(e wire.Event) bool { return e.Name == "" })
}
