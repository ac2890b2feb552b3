package lease

// This file contains the life of a waiter: it joins the queue, and then gets the lease or abandons the
// queue. The names t, e, c and r mean the same as in apply.go.

// enqueue appends the request c to the queue of r.Lease.
func (t *Table) enqueue(e Entry, r Result, c Acquire) Result {
	w := c.waiter(e)
	t.waiters.add(w)
	t.hash.add(w)
	t.addDemand(w, +1)
	updated := *r.Lease
	updated.Waiters++
	t.put(&updated)
	r.Lease = &updated
	r.Waiter = w
	ev := newEvent(e, KindQueued, w.Name).withWaiter(w)
	if updated.Grant != nil {
		ev.Other = updated.Grant.Token
	}
	ev.Shared = updated.State() == Shared
	r.Events = append(r.Events, ev)
	return r
}

// waiter returns the request as it would wait in the queue after entry e.
func (c Acquire) waiter(e Entry) *Waiter {
	return &Waiter{
		Name: c.Name, Holder: c.Holder, RequestID: c.RequestID, Place: e.Index,
		Value: c.Value, TTL: c.TTL, LockDelay: c.LockDelay, QueuedAt: e.At, Slots: c.Slots,
	}
}

func (t *Table) dequeue(w *Waiter) {
	t.waiters.remove(w)
	t.hash.remove(w)
	t.addDemand(w, -1)
}

// grantNext grants a lease that has just become free to its first waiter, or removes the lease from
// the table if it has no waiters. Because a single entry ends one grant and makes the next, waiters
// do not have to poll or to compete for the lease (no thundering herd).
func (t *Table) grantNext(e Entry, r Result, waiters int) Result {
	r.Lease = nil
	if t.isSlot(r.Name) {
		return t.leaveSlot(e, r)
	}
	if waiters == 0 {
		t.put(&Lease{Name: r.Name})
		return r
	}
	w := t.waiters.first(r.Name)
	if w.Slots != 0 {
		return t.admit(e, r, r.Name, new(Sharing), waiters)
	}
	return t.grantToWaiter(e, r, w, waiters)
}

// grantToWaiter grants the lease to w, which is the first in a queue of the given length.
func (t *Table) grantToWaiter(e Entry, r Result, w *Waiter, waiters int) Result {
	t.dequeue(w)
	granted := &Lease{Name: w.Name, Grant: w.newGrant(e), Waiters: waiters - 1}
	return t.putGranted(e, r, granted)
}

// newGrant returns the grant that entry e makes to a waiter.
func (w *Waiter) newGrant(e Entry) *Grant {
	c := Acquire{Holder: w.Holder, RequestID: w.RequestID, Value: w.Value, TTL: w.TTL, LockDelay: w.LockDelay}
	g := c.newGrant(e)
	g.Place = w.Place
	g.Taken = false
	return g
}

// apply removes the waiter from the queue if it is still at position c.Place.
func (c Abandon) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}
	if c.releases(l) {
		r = t.endWithReason(e, r, Released, string(c.Reason))
		return t.grantNext(e, r, l.Waiters)
	}
	w := t.waiters.find(request{c.Name, c.Holder, c.RequestID})
	if w == nil || w.Place != c.Place {
		return t.refuseAbandon(e, r, c, w)
	}
	t.dequeue(w)
	updated := *l
	updated.Waiters--
	t.put(&updated)
	r.Lease = &updated
	r.Waiter = w
	if l.State() == Shared { // a slot may be free for the next waiter
		r = t.putShared(e, r, c.Name, sharingOf(l), updated.Waiters)
	}
	ev := newEvent(e, KindAbandoned, c.Name).withWaiter(w)
	ev.Reason = string(c.Reason)
	r.Events = append(r.Events, ev)
	return r
}

// refuseAbandon refuses an Abandon whose request is no longer at position c.Place. The request may
// have been granted, ended, abandoned, or queued again. In the last case, requeued is its new
// waiter; otherwise requeued is nil.
func (t *Table) refuseAbandon(e Entry, r Result, c Abandon, requeued *Waiter) Result {
	granted := uint64(0)
	if l := t.heldBy(r.Lease, request{c.Name, c.Holder, c.RequestID}); l != nil {
		granted = l.Grant.Token
	} else if ended := t.ended.byRequest(c.Name, c.Holder, c.RequestID); ended != nil {
		r.Ended = ended
		granted = ended.Token
	}
	r = r.refuse(e, refusal{err: ErrNotQueued, requester: c.Holder, explainedBy: granted})
	if requeued != nil {
		r.Events[len(r.Events)-1].Place = requeued.Place
	}
	return r
}

// releases reports whether c ends the grant of l. That is true only for entries that were written by
// earlier versions. See [Abandon].
func (c Abandon) releases(l *Lease) bool {
	if c.Reason == WaitOver || !l.HeldBy(c.Holder, c.RequestID) {
		return false
	}
	return l.Grant.Place == c.Place && !l.Grant.Taken
}

// markTaken sets [Grant.Taken] in l if the retry c does not wait, and returns the lease. Only old logs
// need that field, but it is part of the state hash, so all versions must set it in the same way.
func (t *Table) markTaken(l *Lease, c Acquire) *Lease {
	if c.Wait != 0 || l.Grant.Taken {
		return l
	}
	g := *l.Grant
	g.Taken = true
	updated := &Lease{Name: l.Name, Grant: &g, Waiters: l.Waiters}
	t.put(updated)
	return updated
}
