package clienttest

import (
	"context"
	"errors"
	"slices"
	"time"

	"leasehold/lease"
)

// A request in the queue of a lease has a waiter in the table and a wait in the node:
//
//	              its last connection closes during a silence
//	connected ──────────────────────────────────────────────▶ unattended
//	    │     ◀──────────────────────────────────────────────     │
//	    │                  the client retries                     │
//	    └──────────────▶ granted or abandoned ◀───────────────────┘
//
// A connected request is abandoned when the wait times of all its connections have passed, or when
// its last connection closes. A silence hides a closed connection from the server. An unattended
// request is therefore abandoned when its wait time has passed, or reconnectGrace after Resume.
//
// A connection may close just as its request is granted. As on a real server, the grant then lasts
// until the client withdraws it or its TTL passes.

// reconnectGrace is how long an unattended request keeps its queue position after a silence. A new
// leader allows the same time.
const reconnectGrace = 5 * time.Second

var errWaitTimeout = errors.New("the wait timed out")

// requestKey identifies an acquire across its retries.
type requestKey struct{ name, holder, id string }

// wait is the state of a queued request. The node's mutex guards it.
type wait struct {
	abandon  lease.Abandon
	deadline *deadline   // applies abandon
	conns    []time.Time // for each open connection, the end of its wait time
	from     link        // the link of the connection that closed last

	done chan struct{} // closed when the request has been granted or abandoned
	// The response is rendered by the entry that ends the wait, because later entries may change
	// the lease before a connection reads the response.
	response any
	err      error
}

// awaitTurn adds a connection to a queued request, and blocks until the request is granted or
// abandoned, or the client disconnects. It releases the node's mutex while it blocks.
func (n *node) awaitTurn(ctx context.Context, from link, waiter *lease.Waiter, limit time.Duration) (any, error) {
	key := keyOf(waiter)
	w := n.waits[key]
	if w == nil {
		w = &wait{done: make(chan struct{}), abandon: lease.Abandon{
			Name: key.name, Holder: key.holder, RequestID: key.id, Place: waiter.Place, Reason: lease.WaitOver,
		}}
		n.waits[key] = w
	}
	until := time.Now().Add(limit)
	w.conns = append(w.conns, until)
	n.abandonAt(w, slices.MaxFunc(w.conns, time.Time.Compare))

	n.unlock()
	select {
	case <-w.done:
	case <-ctx.Done():
	}
	n.lock()

	if n.waits[key] != w {
		return w.response, w.err
	}
	i := slices.Index(w.conns, until)
	w.conns, w.from = slices.Delete(w.conns, i, i+1), from
	switch {
	case len(w.conns) > 0:
		n.abandonAt(w, slices.MaxFunc(w.conns, time.Time.Compare))
	case !from.isSilenced():
		n.abandonAt(w, time.Now())
	}
	return nil, errDisconnected
}

func keyOf(w *lease.Waiter) requestKey { return requestKey{w.Name, w.Holder, w.RequestID} }

func (n *node) abandonAt(w *wait, at time.Time) {
	n.cancel(w.deadline)
	w.deadline = n.schedule(at, w.abandon)
}

// finishWait passes the result of the entry that granted or abandoned a request to its connections.
func (n *node) finishWait(key requestKey, r lease.Result) {
	w := n.waits[key]
	if w == nil {
		return // the request was granted without waiting
	}
	if r.Waiter != nil {
		r.Err = errWaitTimeout
	}
	w.response, w.err = n.grantOrRefusal(r)
	n.cancel(w.deadline)
	delete(n.waits, key)
	close(w.done)
}

// awaitReconnects limits how long unattended requests stay in their queues once their silence has
// ended.
func (n *node) awaitReconnects() {
	limit := time.Now().Add(reconnectGrace)
	for waiter := range n.table.AllWaiters() {
		if w := n.waits[keyOf(waiter)]; len(w.conns) == 0 && !w.from.isSilenced() && w.deadline.at.After(limit) {
			n.abandonAt(w, limit)
		}
	}
}
