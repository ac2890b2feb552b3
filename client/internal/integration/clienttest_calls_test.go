package integration

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// callGenerator makes the random requests that compare package clienttest with a real node. It uses
// few names and recent grants, so that requests often conflict, and often succeed.
type callGenerator struct {
	*rand.Rand
	grants   []wire.Grant
	acquires []wire.AcquireRequest
}

var (
	generatedNames   = []string{"jobs/a", "jobs/b", "jobs/c/d", "leader"}
	generatedHolders = []string{"ann", "bob", "cy"}
)

func pickOne[T any](g *callGenerator, items ...T) T { return items[g.IntN(len(items))] }

// pickRecent returns one of the last few items, or fallback if there are none.
func pickRecent[T any](g *callGenerator, items []T, fallback T) T {
	if len(items) == 0 {
		return fallback
	}
	return pickOne(g, items[max(len(items)-5, 0):]...)
}

// learn records the grants among the responses.
func (g *callGenerator) learn(responses [][]byte) {
	for _, text := range responses {
		var r struct{ Body wire.Grant }
		if json.Unmarshal(text, &r) == nil && r.Body.Holder != "" && r.Body.Token != 0 {
			g.grants = append(g.grants, r.Body)
		}
	}
}

func (g *callGenerator) next() apiCall {
	grant := g.grant()
	consistency := pickOne(g, "linearizable", "stale")
	switch g.IntN(20) {
	case 0, 1, 2:
		c := postCall("/v1/renew", g.renew(grant))
		if g.IntN(2) == 0 {
			c.unrenewedSince = fmt.Sprint(pickOne(g, grant.Token, grant.Index))
		}
		return c
	case 3, 4:
		return postCall("/v1/release", wire.ReleaseRequest{Name: grant.Name, Holder: grant.Holder, Token: grant.Token})
	case 5:
		return postCall("/v1/revoke", wire.RevokeRequest{Name: grant.Name, Token: grant.Token, Reason: "a <test> & more"})
	case 6:
		many := wire.RenewManyRequest{Holder: grant.Holder, Renewals: []wire.Renewal{{Name: grant.Name, Token: grant.Token}}}
		if other := g.grant(); other.Name != grant.Name {
			many.Renewals = append(many.Renewals, wire.Renewal{Name: other.Name, Token: other.Token})
		}
		return postCall("/v1/renew-many", many)
	case 7:
		return postCall("/v1/batch", g.batch())
	case 8, 9:
		write := wire.WriteRequest{Value: g.value(), Token: pickOne(g, 0, grant.Token, grant.Token, 1e9), Lease: pickOne(g, "", grant.Name)}
		write.Unfenced = pickOne(g, false, false, write.Token == 0)
		return putCall(g.register(), write)
	case 10:
		return getCall("/v1/registers/" + g.register() + "?consistency=" + consistency)
	case 11:
		return getCall("/v1/leases/" + pickOne(g, generatedNames...) + "?consistency=" + consistency)
	case 12:
		return getCall(fmt.Sprintf("/v1/leases?prefix=%s&after=%s&limit=%d&consistency=%s",
			pickOne(g, "", "jobs/", "jobs/a"), pickOne(g, "", "jobs/a", "jobs/b"), 1+g.IntN(4), consistency))
	case 13:
		a := pickRecent(g, g.acquires, wire.AcquireRequest{Name: "leader", RequestID: "unknown"})
		return getCall("/v1/requests/" + a.RequestID + pickOne(g, "", "?name="+a.Name, "?name=leader"))
	}
	a := g.acquire()
	a.WaitMillis = pickOne(g, 0, 5+g.Int64N(3000))
	return postCall("/v1/acquire", a)
}

// grant returns a recent grant, sometimes with a wrong holder or token.
func (g *callGenerator) grant() wire.Grant {
	grant := pickRecent(g, g.grants, wire.Grant{Name: "leader", Holder: "ann", Token: 1})
	switch g.IntN(10) {
	case 0:
		grant.Holder = pickOne(g, generatedHolders...)
	case 1:
		grant.Token = pickOne(g, grant.Token+1, 1e6)
	}
	return grant
}

// acquire returns a new request or repeats a recent one.
func (g *callGenerator) acquire() wire.AcquireRequest {
	a := wire.AcquireRequest{
		Name: pickOne(g, generatedNames...), Holder: pickOne(g, generatedHolders...), RequestID: fmt.Sprint("r", len(g.acquires)),
		TTLMillis: g.ttl(), Value: g.value(), LockDelayMillis: pickOne(g, 0, 0, 1+g.Int64N(1000)), Reclaim: g.IntN(4) == 0,
	}
	if a.Name == "jobs/b" {
		a.Slots = g.IntN(4)
	}
	if g.IntN(3) == 0 {
		return pickRecent(g, g.acquires, a)
	}
	if a.Reclaim && g.IntN(2) == 0 {
		grant := g.grant()
		a.Name, a.Slots = lease.SplitSlot(grant.Name)
		a.Holder, a.ReclaimToken = grant.Holder, grant.Token
	}
	g.acquires = append(g.acquires, a)
	return a
}

func (g *callGenerator) renew(grant wire.Grant) wire.RenewRequest {
	return wire.RenewRequest{
		Name: grant.Name, Holder: grant.Holder, Token: grant.Token,
		TTLMillis: pickOne(g, 0, g.ttl()), Value: pickOne(g, nil, new(g.value())),
	}
}

// batch returns calls for distinct leases. A real node applies all calls before it responds to the
// first, so with two calls for one lease the remaining time of the first would depend on a race.
func (g *callGenerator) batch() (batch wire.BatchRequest) {
	used := make(map[string]bool)
	add := func(name string, c wire.BatchCall) {
		if name, _ = lease.SplitSlot(name); !used[name] {
			used[name], batch.Calls = true, append(batch.Calls, c)
		}
	}
	for range 4 {
		switch grant := g.grant(); g.IntN(4) {
		case 0:
			add(grant.Name, wire.BatchCall{Renew: new(g.renew(grant))})
		case 1:
			add(grant.Name, wire.BatchCall{Release: &wire.ReleaseRequest{Name: grant.Name, Holder: grant.Holder, Token: grant.Token}})
		default:
			a := g.acquire()
			add(a.Name, wire.BatchCall{Acquire: &a})
		}
	}
	return batch
}

func (g *callGenerator) ttl() int64       { return 100 + g.Int64N(4000) }
func (g *callGenerator) value() string    { return pickOne(g, "", "v1", "line\n\"é\"") }
func (g *callGenerator) register() string { return fmt.Sprint("jobs/register-", g.IntN(4)) }

func manyRenewals(count int, prefix string) (renewals []wire.Renewal) {
	for i := range count {
		renewals = append(renewals, wire.Renewal{Name: fmt.Sprint(prefix, i), Token: 1})
	}
	return renewals
}

// invalidCalls returns a request for each mistake that a user of package client can make.
func invalidCalls() []apiCall {
	acquire := func(change func(*wire.AcquireRequest)) apiCall {
		a := wire.AcquireRequest{Name: "x", Holder: "a", TTLMillis: 1000, RequestID: "r"}
		change(&a)
		return postCall("/v1/acquire", a)
	}
	renewMany := func(holder string, renewals []wire.Renewal) apiCall {
		return postCall("/v1/renew-many", wire.RenewManyRequest{Holder: holder, Renewals: renewals})
	}
	batch := func(calls ...wire.BatchCall) apiCall { return postCall("/v1/batch", wire.BatchRequest{Calls: calls}) }
	long := strings.Repeat("v", lease.MaxValueLen+1)
	return []apiCall{
		acquire(func(a *wire.AcquireRequest) { a.Name = "a b" }),
		acquire(func(a *wire.AcquireRequest) { a.Holder = "" }),
		acquire(func(a *wire.AcquireRequest) { a.TTLMillis = 99 }),
		acquire(func(a *wire.AcquireRequest) { a.TTLMillis = math.MaxInt64 }),
		acquire(func(a *wire.AcquireRequest) { a.RequestID = "a/b" }),
		acquire(func(a *wire.AcquireRequest) { a.Value = long }),
		acquire(func(a *wire.AcquireRequest) { a.WaitMillis = -1 }),
		acquire(func(a *wire.AcquireRequest) { a.WaitMillis = lease.MaxWait.Milliseconds() + 1 }),
		acquire(func(a *wire.AcquireRequest) { a.LockDelayMillis = lease.MaxLockDelay.Milliseconds() + 1 }),
		acquire(func(a *wire.AcquireRequest) { a.ReclaimToken = 7 }),
		postCall("/v1/renew", wire.RenewRequest{Holder: "a", Token: 1}),
		postCall("/v1/renew", wire.RenewRequest{Name: "x", Token: 1}),
		postCall("/v1/renew", wire.RenewRequest{Name: "x", Holder: "a"}),
		postCall("/v1/renew", wire.RenewRequest{Name: "x", Holder: "a", Token: 1, TTLMillis: -5}),
		postCall("/v1/renew", wire.RenewRequest{Name: "x", Holder: "a", Token: 1, Value: &long}),
		postCall("/v1/release", wire.ReleaseRequest{Name: "x/", Holder: "a", Token: 1}),
		postCall("/v1/release", wire.ReleaseRequest{Name: "x", Holder: "a"}),
		postCall("/v1/revoke", wire.RevokeRequest{Name: "x", Token: 1}),
		postCall("/v1/revoke", wire.RevokeRequest{Name: "x", Reason: "test"}),
		renewMany("", manyRenewals(1, "x")),
		renewMany("a", []wire.Renewal{}),
		renewMany("a", manyRenewals(lease.MaxRenewals+1, "x")),
		renewMany("a", manyRenewals(lease.MaxRenewals, strings.Repeat("x", 200))),
		renewMany("a", manyRenewals(1, "x y")),
		renewMany("a", append(manyRenewals(2, "x"), manyRenewals(1, "x")...)),
		renewMany("a", []wire.Renewal{{Name: "x"}}),
		batch([]wire.BatchCall{}...),
		batch(make([]wire.BatchCall, wire.MaxCalls+1)...),
		batch(
			wire.BatchCall{},
			wire.BatchCall{Acquire: &wire.AcquireRequest{Name: "x", Holder: "a", TTLMillis: 1000, WaitMillis: 1}},
			wire.BatchCall{Acquire: &wire.AcquireRequest{Name: "x", Holder: "a", TTLMillis: 1}},
			wire.BatchCall{Renew: &wire.RenewRequest{Name: "x", Holder: "a"}},
		),
		putCall("x!", wire.WriteRequest{}),
		putCall("x", wire.WriteRequest{Value: long}),
		putCall("x", wire.WriteRequest{Lease: "x"}),
		putCall("x", wire.WriteRequest{Token: 1, Unfenced: true}),
		putCall("x", wire.WriteRequest{Lease: "a b", Token: 1}),
		getCall("/v1/registers/x!"),
		getCall("/v1/leases/"),
		getCall("/v1/leases/x?consistency=eventual"),
		getCall("/v1/leases?prefix=a//"),
		getCall("/v1/leases?after=!"),
		getCall("/v1/leases?limit=1001"),
		getCall("/v1/requests/a%2Fb"),
		getCall("/v1/requests/r?name=!"),
		getCall("/v1/events?prefix=!"),
	}
}
