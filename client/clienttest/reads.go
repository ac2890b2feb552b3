package clienttest

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/httpapi/wire/render"
	"leasehold/internal/strictjson"
	"leasehold/lease"
)

// A real server has the same limits.
const (
	defaultPage = 100  // leases on a page
	maxPage     = 1000 // leases on a page
	maxQueue    = 20   // waiters in the read of one lease
)

func (n *node) getLease(c call) (any, error) {
	stale, err := n.staleRead(c)
	if err := cmp.Or(lease.CheckNameOrSlot(c.name), err); err != nil {
		return nil, err
	}
	l := n.leaseOf(c.name)
	l.ClusterID, l.Term, l.Index, l.StaleRead = clusterID, term, n.index(), stale
	var queue []wire.Waiter
	base, _ := lease.SplitSlot(c.name)
	for w := range n.table.WaitersOf(base) {
		if l.State == wire.StateFree { // A free slot has no queue.
			break
		}
		queue = append(queue, wire.Waiter{Holder: w.Holder, Index: w.Place, Slots: w.Slots})
		if l.Queue = &queue; len(queue) == maxQueue {
			break
		}
	}
	return l, nil
}

func (n *node) listLeases(c call) (any, error) {
	prefix, prefixErr := c.prefix("prefix")
	after, afterErr := c.prefix("after")
	limit, limitErr := c.number("limit", 1, maxPage, defaultPage)
	stale, staleErr := n.staleRead(c)
	if err := cmp.Or(prefixErr, afterErr, limitErr, staleErr); err != nil {
		return nil, err
	}
	page := wire.Leases{Leases: []wire.Lease{}, Index: n.index(), StaleRead: stale}
	for l := range n.table.Ascend(max(prefix, after)) {
		if l.Name == after {
			continue
		}
		if !strings.HasPrefix(l.Name, prefix) {
			break
		}
		if l.State() == lease.Shared {
			continue
		}
		if len(page.Leases) == int(limit) {
			page.Next = page.Leases[limit-1].Name
			break
		}
		page.Leases = append(page.Leases, n.leaseOf(l.Name))
	}
	return page, nil
}

func (n *node) lookUpRequest(c call) (any, error) {
	id, name := c.name, c.URL.Query().Get("name")
	err := lease.CheckRequestID(id)
	if name != "" {
		err = cmp.Or(err, lease.CheckNameOrSlot(name))
	}
	if err != nil {
		return nil, err
	}
	known := []wire.Request{}
	add := func(requestID string, r wire.Request) {
		if base, _ := lease.SplitSlot(r.Name); requestID == id && (name == "" || name == r.Name || name == base) {
			known = append(known, r)
		}
	}
	for l := range n.table.HeldUnder(id) {
		add(id, wire.Request{Name: l.Name, Holder: l.Grant.Holder, State: "granted", Token: l.Grant.Token, Index: l.Grant.Token})
	}
	for w := range n.table.AllWaiters() {
		add(w.RequestID, wire.Request{Name: w.Name, Holder: w.Holder, State: "queued", Index: w.Place})
	}
	for e := range n.table.Ended() {
		add(e.RequestID, wire.Request{Name: e.Name, Holder: e.Holder, State: "ended", Token: e.Token, Index: e.Index, How: string(e.How), Reason: e.Reason})
	}
	return known, nil
}

func (n *node) getRegister(c call) (any, error) {
	stale, err := n.staleRead(c)
	if err := cmp.Or(lease.CheckName(c.name), err); err != nil {
		return nil, err
	}
	body := render.Register(c.name, n.table.Register(c.name))
	body.ClusterID, body.Term, body.Index, body.StaleRead = clusterID, term, n.index(), stale
	return body, nil
}

// status serves the client's search for the leader.
func (n *node) status(call) (any, error) {
	return wire.Status{
		ID: self.ID, Address: self.Address, Role: "leader", Term: term, Leader: &self, ClusterID: clusterID,
		LastIndex: n.index(), CommitIndex: n.index(), AppliedIndex: n.index(),
		StateHash: fmt.Sprintf("%016x", n.table.Hash()), LastContactMillis: new(int64), Peers: []wire.PeerStatus{},
		Leases: n.table.Len(), Waiters: n.table.Waiters(), Registers: n.table.Registers(),
	}, nil
}

// staleRead returns the fields that mark a stale read, or nil for a linearizable read. The only node
// is always up to date, so the two kinds differ in nothing else.
func (n *node) staleRead(c call) (*wire.StaleRead, error) {
	switch consistency := c.URL.Query().Get("consistency"); consistency {
	case "", "linearizable":
		return nil, nil
	case "stale":
		return &wire.StaleRead{Stale: true, AppliedIndex: n.index(), Leader: &self, LastContactMillis: new(int64)}, nil
	default:
		return nil, invalid("consistency", "must be linearizable or stale, not %q", consistency)
	}
}

// prefix returns a query parameter that is empty or the start of a name.
func (c call) prefix(param string) (string, error) {
	return decode.Prefix(param, c.URL.Query().Get(param))
}

// number returns a numeric query parameter, or fallback if the parameter is absent.
func (c call) number(param string, least, most, fallback uint64) (uint64, error) {
	text := c.URL.Query().Get(param)
	if text == "" {
		return fallback, nil
	}
	return decode.Integer(param, text, strictjson.Bounds{What: "a whole number", Min: least, Max: most})
}

func (n *node) watch(c call) (any, error) {
	prefix, prefixErr := c.prefix("prefix")
	since, sinceErr := c.number("since", 0, math.MaxUint64, n.index())
	if err := cmp.Or(prefixErr, sinceErr); err != nil {
		return nil, err
	}
	if p := n.events.checkKept(since); p != nil {
		return nil, p
	}
	return newEventStream(c.Context(), c.from, prefix, since), nil
}
