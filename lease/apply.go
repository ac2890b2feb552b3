package lease

func (c Lead) apply(t *Table, e Entry) Result {
	if t.clusterID == "" {
		t.clusterID = c.ClusterID
	}
	t.leader, t.leadEntry = c, e
	return Result{Events: []Event{newEvent(e, KindLeader, c.Node)}}
}

func (c Acquire) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}

	// The same request may have been made before: its answer was lost, or the client
	// asks to be sure.
	if l.HeldBy(c.Holder, c.RequestID) {
		r.Replayed = true
		if c.Wait == 0 && !l.Grant.Taken {
			// Taken is part of the state hash, so all versions must set it alike.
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

	w := Waiter{
		Name: c.Name, Holder: c.Holder, RequestID: c.RequestID, Place: e.Index,
		Value: c.Value, TTL: c.TTL, LockDelay: c.LockDelay, QueuedAt: e.At,
	}
	switch {
	case l == nil:
		return t.grant(e, r, w, 0, c.Wait == 0)
	case c.reclaims(l):
		r = t.end(e, r, Reclaimed, "") // those in the queue go on waiting
		return t.grant(e, r, w, l.Waiters, c.Wait == 0)
	case c.Wait > 0:
		return t.enqueue(e, r, w)
	case l.Cooldown != nil:
		return r.refuse(e, ErrCooling, c.Holder, 0, l.Cooldown.Since)
	default:
		return r.refuse(e, ErrHeld, c.Holder, 0, l.Grant.Token)
	}
}

func (c Acquire) reclaims(l *Lease) bool {
	return c.Reclaim && l.State() == Held && l.Grant.Holder == c.Holder &&
		(c.ReclaimToken == 0 || c.ReclaimToken == l.Grant.Token)
}

// ResolveReclaim returns an acquire without a ReclaimToken that has the same effect as c,
// provided that the lease does not change before the acquire is applied.
func (t *Table) ResolveReclaim(c Acquire) Acquire {
	c.Reclaim, c.ReclaimToken = c.reclaims(t.Get(c.Name)), 0
	return c
}

// Adds reports whether an acquire that was applied now would add a lease to the table, or
// a waiter to the queue of one. One that repeats a request adds neither.
func (t *Table) Adds(c Acquire) (newLease, newWaiter bool) {
	l := t.Get(c.Name)
	if t.knows(c) || c.reclaims(l) {
		return false, false
	}
	return l == nil, l != nil && c.Wait > 0
}

// knows reports whether c repeats a request that is granted, is queued or has ended.
func (t *Table) knows(c Acquire) bool {
	return t.Get(c.Name).HeldBy(c.Holder, c.RequestID) || t.waiters.find(c.request()) != nil ||
		t.ended.byRequest(c.Name, c.Holder, c.RequestID) != nil
}

func (c Renew) apply(t *Table, e Entry) Result { return t.renew(e, c, nil) }

// renew yields one event, whatever comes of it, and appends it to events.
func (t *Table) renew(e Entry, c Renew, events []Event) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l, Events: events}
	if err := l.authorize(c.Holder, c.Token); err != nil {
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
	// The events of all are the events of each, side by side in one slice.
	r := Result{Each: make([]Result, len(c.Renewals)), Events: make([]Event, len(c.Renewals))}
	for i, renewal := range c.Renewals {
		r.Each[i] = t.renew(e, Renew{Name: renewal.Name, Holder: c.Holder, Token: renewal.Token}, r.Events[i:i:i+1])
		r.Each[i].Entry = e
	}
	return r
}

func (c Release) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}
	if err := l.authorize(c.Holder, c.Token); err != nil {
		ended := t.ended.byToken(c.Token)
		if ended != nil && ended.Name == c.Name && ended.Holder == c.Holder && ended.How == Released {
			r.Ended, r.Already = ended, true // the first answer was lost
			return r
		}
		return t.refuseToken(e, r, err, c.Holder, c.Token)
	}
	return t.grantNext(e, t.end(e, r, Released, ""), l.Waiters)
}

func (c Expire) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}

	// A late expiry is harmless: it must name the live grant and its latest renewal, and
	// this term's leader must have set the deadline. A refusal is an event, so that the log
	// shows what came of it.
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

func (c Revoke) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}
	if l.Live(c.Token) == nil {
		ended := t.ended.byToken(c.Token)
		if ended != nil && ended.Name == c.Name && ended.How == Revoked {
			r.Ended, r.Already = ended, true // the first answer was lost
			return r
		}
		return t.refuseToken(e, r, ErrLost, "", c.Token)
	}
	return t.coolOrGrantNext(e, t.end(e, r, Revoked, SignedReason(c.Reason, c.By)), l)
}

// Unlike an Expire, a Reopen may come from an earlier term: a lock delay has to last in full,
// but need not start again under a new leader.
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

func (c Abandon) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}
	w := t.waiters.find(request{c.Name, c.Holder, c.RequestID})
	if l.HeldBy(c.Holder, c.RequestID) && l.Grant.Place == c.Place && !l.Grant.Taken && c.Reason != WaitOver {
		// Only entries of earlier versions get here.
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
	ev := newEvent(e, KindAbandoned, c.Name).withWaiter(w)
	ev.Reason = string(c.Reason)
	r.Events = append(r.Events, ev)
	return r
}

// refuseAbandon refuses an Abandon of a place that the request no longer has. It was
// granted, has ended, or was queued again as the waiter requeued, which is nil otherwise.
func (t *Table) refuseAbandon(e Entry, r Result, c Abandon, requeued *Waiter) Result {
	granted := uint64(0)
	if r.Lease.HeldBy(c.Holder, c.RequestID) {
		granted = r.Lease.Grant.Token
	} else if ended := t.ended.byRequest(c.Name, c.Holder, c.RequestID); ended != nil {
		r.Ended, granted = ended, ended.Token
	}
	r = r.refuse(e, ErrNotQueued, c.Holder, 0, granted)
	if requeued != nil {
		r.Events[len(r.Events)-1].Place = requeued.Place
	}
	return r
}

// enqueue puts a request at the end of the queue.
func (t *Table) enqueue(e Entry, r Result, w Waiter) Result {
	t.waiters.add(&w)
	t.hash.add(&w)
	updated := *r.Lease
	updated.Waiters++
	r.Lease, r.Waiter = &updated, &w
	t.put(r.Lease)
	ev := newEvent(e, KindQueued, w.Name).withWaiter(&w)
	if updated.Grant != nil {
		ev.Other = updated.Grant.Token
	}
	r.Events = append(r.Events, ev)
	return r
}

func (t *Table) dequeue(w *Waiter) {
	t.waiters.remove(w)
	t.hash.remove(w)
}

// end ends the grant of the lease in r and records how. The lease is then free in r but
// unchanged in the table, until the caller has put its next state there.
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

// coolOrGrantNext starts the lock delay that the grant asked for; without one it grants the
// next waiter. It is for a grant that was ended by somebody else than its holder. Ended is the
// lease as it was before.
func (t *Table) coolOrGrantNext(e Entry, r Result, ended *Lease) Result {
	g := ended.Grant
	if g.LockDelay == 0 {
		return t.grantNext(e, r, ended.Waiters)
	}
	r.Lease = &Lease{
		Name:     r.Name,
		Cooldown: &Cooldown{Token: g.Token, Since: e.Index, Delay: g.LockDelay, At: e.At},
		Waiters:  ended.Waiters,
	}
	t.put(r.Lease)
	ev := newEvent(e, KindCooling, r.Name)
	ev.Token, ev.Delay = g.Token, g.LockDelay
	r.Events = append(r.Events, ev)
	return r
}

// grantNext grants a free lease to the first of its waiters, in the same entry, or removes it
// from the table. No herd, no polling: one entry ends the one grant and makes the next.
func (t *Table) grantNext(e Entry, r Result, waiters int) Result {
	if waiters == 0 {
		r.Lease = nil
		t.put(&Lease{Name: r.Name})
		return r
	}
	w := t.waiters.first(r.Name)
	t.dequeue(w)
	return t.grant(e, r, *w, waiters-1, false)
}

// grant makes the one grant of this entry, to a waiter from the queue or to a
// request that need not wait. An entry makes at most one, so its index can be the token.
// Waiters is how many are left in the queue.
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
	if w.Place != e.Index { // it comes from the queue
		ev.Place = w.Place
	}
	r.Lease = &Lease{Name: r.Name, Grant: g, Waiters: waiters}
	t.put(r.Lease)
	r.Events = append(r.Events, ev)
	return r
}

// authorize returns a refusal unless holder may act with token on the lease.
func (l *Lease) authorize(holder string, token uint64) error {
	switch {
	case l.Live(token) == nil:
		return ErrLost
	case l.Grant.Holder != holder:
		return ErrNotHolder
	}
	return nil
}

// refuseToken refuses a command that came with an unusable token, with the end
// of that token's grant if it is still known.
func (t *Table) refuseToken(e Entry, r Result, err error, holder string, token uint64) Result {
	other := uint64(0)
	if ended := t.ended.byToken(token); ended != nil && ended.Name == r.Name {
		r.Ended, other = ended, ended.Index
	}
	return r.refuse(e, err, holder, token, other)
}

func (r Result) refuse(e Entry, err error, holder string, token, other uint64) Result {
	ev := newEvent(e, KindRefused, r.Name)
	ev.Holder, ev.Token, ev.Cause, ev.Other = holder, token, err, other
	r.Err = err
	r.Events = append(r.Events, ev)
	return r
}
