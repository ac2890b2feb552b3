package lease

// apply records the new leader. The first Lead in the log also sets the cluster ID.
func (c Lead) apply(t *Table, e Entry) Result {
	if t.clusterID == "" {
		t.clusterID = c.ClusterID
	}
	t.leader, t.leadEntry = c, e
	return Result{Events: []Event{newEvent(e, KindLeader, c.Node)}}
}

// apply grants the lease, queues the request, or refuses it.
func (c Acquire) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	if t.involvesSlots(c, l) {
		return c.applyWithSlots(t, e, l)
	}
	r := Result{Name: c.Name, Lease: l}

	// The command may be a retry, for example after a lost response. In that case the original
	// request already holds the lease, is in the queue, or had a grant that has ended. The retry
	// reports which of these is true.
	if l.HeldBy(c.Holder, c.RequestID) {
		r.Replayed = true
		if c.Wait == 0 && !l.Grant.Taken {
			// Only old logs need [Grant.Taken], but it is part of the state hash, so all versions
			// must set it in the same way.
			g := *l.Grant
			g.Taken = true
			r.Lease = &Lease{Name: c.Name, Grant: &g, Waiters: l.Waiters}
			t.put(r.Lease)
		}
		return r
	}
	if w := t.waiters.find(c.request()); w != nil {
		r.Waiter, r.Replayed = w, true
		return r
	}
	if ended := t.ended.byRequest(c.Name, c.Holder, c.RequestID); ended != nil {
		r.Ended = ended
		return r.refuse(e, ErrRequestEnded, c.Holder, ended.Token, ended.Index)
	}

	// The method t.grant takes a Waiter as its argument, so build one even if the request will not
	// wait.
	w := c.waiter(e)
	switch {
	case l == nil:
		return t.grant(e, r, w, 0, c.Wait == 0)
	case c.reclaims(l):
		r = t.end(e, r, Reclaimed, "") // the waiters stay in the queue
		return t.grant(e, r, w, l.Waiters, c.Wait == 0)
	case c.Wait > 0:
		return t.enqueue(e, r, w)
	case l.Cooldown != nil:
		return r.refuse(e, ErrCooling, c.Holder, 0, l.Cooldown.Since)
	default:
		return r.refuse(e, ErrHeld, c.Holder, 0, l.Grant.Token)
	}
}

// reclaims reports whether c may replace the live grant of l.
func (c Acquire) reclaims(l *Lease) bool {
	return c.Reclaim && l.State() == Held && l.Grant.Holder == c.Holder && c.accepts(l.Name) &&
		(c.ReclaimToken == 0 || c.ReclaimToken == l.Grant.Token)
}

// ResolveReclaim returns an acquire without a ReclaimToken that has the same effect as c,
// provided that the lease does not change before the acquire is applied. It returns an acquire with
// Slots unchanged.
func (t *Table) ResolveReclaim(c Acquire) Acquire {
	if c.Slots == 0 {
		c.Reclaim, c.ReclaimToken = c.reclaims(t.Get(c.Name)), 0
	}
	return c
}

// Adds reports whether applying c now would add a lease to the table or a waiter to a queue. A
// retry or a reclaim adds neither.
func (t *Table) Adds(c Acquire) (newLease, newWaiter bool) {
	l := t.Get(c.Name)
	if t.IsRetry(c) || c.Reclaim && t.reclaimed(c) != nil {
		return false, false
	}
	newLease = l == nil || c.findsFreeSlot(l)
	return newLease, !newLease && c.Wait > 0
}

// reclaimed returns the lease or slot whose grant c may replace, or nil if there is none.
func (t *Table) reclaimed(c Acquire) *Lease {
	if l := t.Get(c.Name); c.reclaims(l) {
		return l
	}
	return t.reclaimedSlot(c)
}

// IsRetry reports whether c is a retry of a request that is granted, is queued or has ended.
func (t *Table) IsRetry(c Acquire) bool {
	return t.heldBy(t.Get(c.Name), c.request()) != nil || t.waiters.find(c.request()) != nil ||
		t.ended.byRequest(c.Name, c.Holder, c.RequestID) != nil
}

func (c Renew) apply(t *Table, e Entry) Result { return t.renew(e, c, nil) }

// renew applies one renewal. Whether it succeeds or is refused, it appends exactly one event to
// events and returns that slice in the result.
func (t *Table) renew(e Entry, c Renew, events []Event) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l, Events: events}
	if err := l.checkToken(c.Holder, c.Token); err != nil {
		return t.refuseToken(e, r, err, c.Holder, c.Token)
	}
	g := *l.Grant
	g.Renewal, g.RenewedAt, g.Renewals, g.Taken = e.Index, e.At, g.Renewals+1, true
	if c.TTL != 0 {
		g.TTL = c.TTL
	}
	if c.Value != nil {
		g.Value = *c.Value
	}
	r.Lease = &Lease{Name: c.Name, Grant: &g, Waiters: l.Waiters}
	t.put(r.Lease)
	r.Events = append(r.Events, newEvent(e, KindRenewed, c.Name).withGrant(&g))
	return r
}

func (c RenewMany) apply(t *Table, e Entry) Result {
	// The individual results and the combined result share one array of events. Renewal i gets an
	// empty slice with room for one event, so its append fills r.Events[i].
	r := Result{Each: make([]Result, len(c.Renewals)), Events: make([]Event, len(c.Renewals))}
	for i, renewal := range c.Renewals {
		r.Each[i] = t.renew(e, Renew{Name: renewal.Name, Holder: c.Holder, Token: renewal.Token}, r.Events[i:i:i+1])
		r.Each[i].Entry = e
	}
	return r
}

// apply ends the grant and passes the lease to the next waiter. A release never starts a lock
// delay, because the holder has declared that its work is finished.
func (c Release) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}
	if err := l.checkToken(c.Holder, c.Token); err != nil {
		ended := t.ended.byToken(c.Token)
		if ended != nil && ended.Name == c.Name && ended.Holder == c.Holder && ended.How == Released {
			r.Ended, r.Already = ended, true // a retry of a command that succeeded
			return r
		}
		return t.refuseToken(e, r, err, c.Holder, c.Token)
	}
	return t.grantNext(e, t.end(e, r, Released, ""), l.Waiters)
}

// apply ends the grant, unless the command is outdated.
func (c Expire) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}

	// The state may have changed since the leader proposed the expiry. The command takes effect
	// only if the grant is still live, the grant has not been renewed since, and the entry was
	// appended in the term that set the deadline. A refusal produces an event, so that the outcome
	// is visible.
	switch {
	case l.Live(c.Token) == nil:
		return t.refuseToken(e, r, ErrLost, "", c.Token)
	case l.Grant.Renewal != c.Renewal:
		return r.refuse(e, ErrRenewed, "", c.Token, l.Grant.Renewal)
	case c.Term != e.Term:
		return r.refuse(e, ErrOldTerm, "", c.Token, t.leadEntry.Index)
	}
	return t.coolOrGrantNext(e, t.end(e, r, Expired, ""), l)
}

// apply ends the grant. Like an expiry, a revocation starts the lock delay, because the holder may
// still be working.
func (c Revoke) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}
	if l.Live(c.Token) == nil {
		ended := t.ended.byToken(c.Token)
		if ended != nil && ended.Name == c.Name && ended.How == Revoked {
			r.Ended, r.Already = ended, true // a retry of a command that succeeded
			return r
		}
		return t.refuseToken(e, r, ErrLost, "", c.Token)
	}
	return t.coolOrGrantNext(e, t.end(e, r, Revoked, SignedReason(c.Reason, c.By)), l)
}

// apply ends the lock delay. Unlike an Expire, a Reopen from an earlier term is valid: the leader
// that proposed it saw the whole delay pass, and a lock delay cannot be renewed.
func (c Reopen) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}
	if l.State() != Cooling || l.Cooldown.Token != c.Token {
		return r.refuse(e, ErrNotCooling, "", c.Token, 0)
	}
	ev := newEvent(e, KindReopened, c.Name)
	ev.Token, ev.Other = c.Token, l.Cooldown.Since
	r.Events = append(r.Events, ev)
	return t.grantNext(e, r, l.Waiters)
}

// apply removes the waiter from the queue if it is still at position c.Place.
func (c Abandon) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}
	w := t.waiters.find(request{c.Name, c.Holder, c.RequestID})
	if l.HeldBy(c.Holder, c.RequestID) && l.Grant.Place == c.Place && !l.Grant.Taken && c.Reason != WaitOver {
		// Only entries written by earlier versions reach this branch. See [Abandon].
		return t.grantNext(e, t.end(e, r, Released, string(c.Reason)), l.Waiters)
	}
	if w == nil || w.Place != c.Place {
		return t.refuseAbandon(e, r, c, w)
	}
	t.dequeue(w)
	updated := *l
	updated.Waiters--
	r.Lease, r.Waiter = &updated, w
	t.put(r.Lease)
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
		r.Ended, granted = ended, ended.Token
	}
	r = r.refuse(e, ErrNotQueued, c.Holder, 0, granted)
	if requeued != nil {
		r.Events[len(r.Events)-1].Place = requeued.Place
	}
	return r
}

// enqueue appends w to the queue of r.Lease.
func (t *Table) enqueue(e Entry, r Result, w Waiter) Result {
	t.waiters.add(&w)
	t.hash.add(&w)
	t.addDemand(&w, +1)
	updated := *r.Lease
	updated.Waiters++
	r.Lease, r.Waiter = &updated, &w
	t.put(r.Lease)
	ev := newEvent(e, KindQueued, w.Name).withWaiter(&w)
	if updated.Grant != nil {
		ev.Other = updated.Grant.Token
	}
	ev.Shared = updated.State() == Shared
	r.Events = append(r.Events, ev)
	return r
}

func (t *Table) dequeue(w *Waiter) {
	t.waiters.remove(w)
	t.hash.remove(w)
	t.addDemand(w, -1)
}

// end ends the grant of r.Lease and records how it ended. The returned result shows the lease as
// free, but the table still contains the old lease: the caller must store its next state.
func (t *Table) end(e Entry, r Result, how How, reason string) Result {
	g := r.Lease.Grant
	r.Ended = &Ended{
		Name: r.Name, Token: g.Token, Holder: g.Holder, RequestID: g.RequestID,
		How: how, Reason: reason, Index: e.Index, At: e.At,
	}
	t.hash += t.ended.add(r.Ended)

	ev := newEvent(e, kindOfEnd[how], r.Name).withGrant(g)
	ev.Reason = reason
	if how == Expired {
		ev.Other = g.Renewal
	}
	r.Events = append(r.Events, ev)
	r.Lease = nil
	return r
}

// coolOrGrantNext follows an expiry or a revocation. It starts the lock delay if the ended grant
// requested one, and otherwise calls grantNext. old is the lease before its grant ended.
func (t *Table) coolOrGrantNext(e Entry, r Result, old *Lease) Result {
	g := old.Grant
	if g.LockDelay == 0 {
		return t.grantNext(e, r, old.Waiters)
	}
	r.Lease = &Lease{
		Name:     r.Name,
		Cooldown: &Cooldown{Token: g.Token, Since: e.Index, Delay: g.LockDelay, At: e.At},
		Waiters:  old.Waiters,
	}
	t.put(r.Lease)
	ev := newEvent(e, KindCooling, r.Name)
	ev.Token, ev.Delay = g.Token, g.LockDelay
	r.Events = append(r.Events, ev)
	if t.isSlot(r.Name) {
		return t.leaveSlot(e, r)
	}
	return r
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
	t.dequeue(w)
	return t.grant(e, r, *w, waiters-1, false)
}

// grant grants the lease to w, which is either a waiter from the queue or a request that did not
// have to wait. The argument waiters is the number of waiters that remain in the queue, and taken
// becomes [Grant.Taken].
//
// An entry makes at most one grant, so the index of the entry can serve as the fencing token.
func (t *Table) grant(e Entry, r Result, w Waiter, waiters int, taken bool) Result {
	g := &Grant{
		Token: e.Index, Term: e.Term, Renewal: e.Index,
		Holder: w.Holder, RequestID: w.RequestID, Value: w.Value, TTL: w.TTL, LockDelay: w.LockDelay,
		Place: w.Place, Taken: taken,
		GrantedAt: e.At, RenewedAt: e.At,
	}
	ev := newEvent(e, KindGranted, r.Name).withGrant(g)
	if r.Ended != nil {
		ev.Other = r.Ended.Token
	}
	if w.Place != e.Index { // the request was queued by an earlier entry
		ev.Place = w.Place
	}
	r.Lease = &Lease{Name: r.Name, Grant: g, Waiters: waiters}
	t.put(r.Lease)
	r.Events = append(r.Events, ev)
	return r
}

// checkToken returns a refusal unless token is the live token of the lease and belongs to holder.
func (l *Lease) checkToken(holder string, token uint64) error {
	switch {
	case l.Live(token) == nil:
		return ErrLost
	case l.Grant.Holder != holder:
		return ErrNotHolder
	}
	return nil
}

// refuseToken refuses a command because of its token. If the table remembers how the token's grant
// ended, the result includes that record.
func (t *Table) refuseToken(e Entry, r Result, err error, holder string, token uint64) Result {
	if ended := t.ended.byToken(token); ended != nil && ended.Name == r.Name {
		r.Ended = ended
		return r.refuse(e, err, holder, token, ended.Index)
	}
	r = r.refuse(e, err, holder, token, 0)
	if err == ErrLost {
		return r.explain(t.whyWrongName(r.Name, token))
	}
	return r
}

// refuse returns r with the refusal err and a KindRefused event. The argument other becomes
// [Event.Other].
func (r Result) refuse(e Entry, err error, holder string, token, other uint64) Result {
	ev := newEvent(e, KindRefused, r.Name)
	ev.Holder, ev.Token, ev.Cause, ev.Other = holder, token, err, other
	r.Err = err
	r.Events = append(r.Events, ev)
	return r
}
