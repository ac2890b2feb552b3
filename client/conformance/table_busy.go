package conformance

import "time"

// This file has the tables that check that a lease does not wait for the requests of other leases.

// busyTimeout is the client's timeout while renewals hang. Those renewals are retried for much longer.
const busyTimeout = 3 * time.Second

// busyRenewing checks that leases are acquired, released and renewed while the renewals of other leases hang.
func busyRenewing(t *table) {
	g := t.holdBesideHangingRenewals()

	name, begun := t.newName(), time.Now()
	t.record(Incident{Kind: OthersFail, Op: "renew", Lease: name})
	t.driver.hold(name, longTTL).release()
	t.require(time.Since(begun) < busyTimeout+lateness, LateReturn)

	g.mustLast(shortTTL, ruleRenew)
}

// busyAtDeadline checks that a loss is reported on time while the renewals of other leases hang.
func busyAtDeadline(t *table) {
	g := t.holdBesideHangingRenewals()
	t.network.cutOff()
	t.mustReportLossOnTime(g)
}

// holdBesideHangingRenewals returns a grant as soon as the client is busy with other leases, whose
// deadlines are much later. It takes several leases to stall a client that interleaves single attempts.
func (t *table) holdBesideHangingRenewals() grant {
	t.open(busyTimeout)
	for range 4 {
		t.hold(3 * shortTTL)
	}
	g := t.hold(shortTTL)
	t.network.inject("the renewals of all leases except "+g.name+" hang", func(r request) fate {
		return fate{swallow: r.op == "renew" && r.name != g.name}
	})
	t.awaitFault(t.network, "renewal")
	t.record(Incident{Kind: OthersFail, Op: "renew", Lease: g.name})
	return g
}

// busyCalling checks that a lease is renewed while the client retries the acquire or the release of
// another lease. A driver need not read the state during a call.
func busyCalling(t *table) {
	t.open(DefaultTimeout)
	g := t.hold(shortTTL)
	for _, op := range programCalls {
		c := t.prepare(op)
		t.intercept(c.subject, unavailable)
		id := t.begin(c)
		t.awaitFault(t.network, op)
		t.record(Incident{Kind: OthersFail, Op: op, Lease: g.name})
		t.sleep(shortTTL)
		t.network.heal()
		t.finish(c, id)
		g.mustLast(0, ruleRenew)
	}
}
