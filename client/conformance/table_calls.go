package conformance

import (
	"slices"
	"time"
)

// This file has the tables that combine each call with each result of an attempt.

func redirectedCalls(t *table) {
	t.open(DefaultTimeout)
	for _, op := range programCalls {
		c := t.prepare(op)
		t.intercept(c.subject, t.untilFollowed())
		t.mustSucceed(c, t.begin(c))
	}
	const ttl = longTTL + 500*time.Millisecond // not a whole number of seconds
	t.require(t.lease(t.hold(ttl).name).TTLMillis == ttl.Milliseconds(), WrongTTL)
}

func redirectedRenewals(t *table) {
	t.open(DefaultTimeout)
	g := t.hold(shortTTL)
	t.intercept(g.renewals(), t.untilFollowed())
	g.mustLast(shortTTL, ruleRenew)
}

// unfitResponses requires no retry: a call may fail, but it may succeed only if the node confirmed it.
func unfitResponses(t *table) {
	t.open(2 * time.Second) // a client may wait for its whole timeout in each row
	for _, op := range programCalls {
		for _, result := range unfitResults(op) {
			c := t.prepare(op)
			t.intercept(c.subject, inOrder(result))
			r := t.finish(c, t.begin(c))
			t.require(len(t.attempts(c.subject)) > 0, NotSent)
			t.require(r.Type == "error" || t.confirmations(c.subject) > 0, FalseSuccess)
		}
	}
}

// unconfirmedRenewals has one lease for each result that does not confirm a renewal. The next renewal
// of the lease gets that result, and all later renewals get no response.
func unconfirmedRenewals(t *table) {
	const ttl = 2 * shortTTL
	t.open(DefaultTimeout)
	var grants []grant
	results := make(map[subject]rule)
	// The first lease gets no response at all, so a state that is always late is not blamed on a result.
	for _, result := range slices.Concat([]rule{silence}, unfitResults("renew"), promptFailures, []rule{t.redirect, invalid, taken}) {
		g := t.hold(ttl)
		grants = append(grants, g)
		results[g.renewals()] = result
	}
	t.network.inject("no renewal is confirmed", func(r request) fate {
		s := subject{r.op, r.name}
		if result, ok := results[s]; ok && r.status == 0 {
			delete(results, s)
			return result(r)
		}
		return silence(r)
	})
	cut := time.Now()
	slices.SortFunc(grants, func(a, b grant) int { return t.latestStart(a).Compare(t.latestStart(b)) })
	for _, g := range grants {
		t.sleep(time.Until(t.latestStart(g).Add(ttl / 2)))
		t.require(g.state() != held, FalseSuccess)
		sent := t.attempts(g.renewals())
		first := slices.IndexFunc(sent, func(r request) bool { return r.at.After(cut) })
		if first >= 0 && time.Since(sent[first].at) >= ttl/2 {
			t.missf("the state of %s was read too late to show whether its renewal had counted", g.name)
		}
	}
	for _, g := range grants {
		g.expectLoss()
		t.mustStay(g, lost)
	}
}

// refusedCalls refuses the first attempt of a call, and then the retry of another call.
func refusedCalls(t *table) {
	t.open(DefaultTimeout)
	for _, op := range programCalls {
		for _, before := range [][]rule{nil, {unavailable}} {
			t.mustReportRefusal(op, append(before, invalid), "InvalidArgument")
			t.mustReportRefusal(op, append(before, taken), "NotAcquired")
			t.mustReportRefusal(op, append(before, gone), "LeaseLost")
		}
	}
}

func (t *table) mustReportRefusal(op string, results []rule, want string) {
	c := t.prepare(op)
	t.intercept(c.subject, inOrder(results...))
	r := t.finish(c, t.begin(c))
	t.require(len(t.attempts(c.subject)) <= len(results), RetriedRefusal)
	maySucceed := op == "release" && want == "LeaseLost"
	t.require(r.Error == want || maySucceed && r.Type == "done", WrongError)
}

// recoverableFailures returns rules that let a call succeed if it is retried at another node.
func (t *table) recoverableFailures() []rule {
	var rules []rule
	for _, result := range promptFailures {
		rules = append(rules, atFirstNode(result))
	}
	return append(rules, inOrder(t.redirect, t.redirect))
}

func retriedCalls(t *table) {
	t.open(DefaultTimeout)
	for _, op := range programCalls {
		for _, failure := range append(t.recoverableFailures(), inOrder(silence), inOrder(t.redirect, silence)) {
			c := t.prepare(op)
			t.intercept(c.subject, failure)
			t.mustSucceed(c, t.begin(c))
			t.mustKeepRequestID(c)
		}
		// The outage shows a client that limits the number of its attempts instead of their time.
		c := t.prepare(op)
		t.closePorts(c)
		id := t.begin(c)
		t.linger(DefaultTimeout / 4)
		t.openPorts()
		t.mustSucceed(c, id)
	}
}

func (t *table) mustKeepRequestID(c call) {
	sent := t.attempts(subject{"acquire", c.name})
	for _, r := range sent {
		t.require(r.requestID == sent[0].requestID, BadRequestID)
	}
}

// retriedRenewals leaves a timeout to hangingRenewal, and a refused connection to holdThroughFailover.
func retriedRenewals(t *table) {
	t.open(DefaultTimeout)
	for _, failure := range t.recoverableFailures() {
		g := t.hold(shortTTL)
		t.intercept(g.renewals(), failure)
		t.awaitFault(t.network, "renewal")
		t.awaitRenewal(g)
		g.mustLast(0, ruleRenew)
		g.release()
	}
}
