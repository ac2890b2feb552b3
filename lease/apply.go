package lease

// This file contains the life of a grant: how it is made, how it is renewed, and how it ends. In every
// method, t is the table, e is the entry that is being applied, c is the command of that entry, and r
// is the result so far.

// apply grants the lease if it is free. Otherwise it queues or refuses the request, unless the holder
// reclaims its own lease.
func (c Acquire) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	if t.involvesSlots(c, l) { // a lease with several holders; see slots.go
		return c.applyWithSlots(t, e, l)
	}
	r := Result{Name: c.Name, Lease: l}
	if earlier, isRetry := t.recognizeRetry(e, r, c); isRetry {
		return earlier
	}
	switch {
	case l.State() == Free:
		return t.grantNow(e, r, c)
	case c.reclaims(l):
		return t.reclaim(e, r, c)
	case c.Wait > 0:
		return t.enqueue(e, r, c)
	case l.State() == Cooling:
		return r.refuse(e, refusal{err: ErrCooling, requester: c.Holder, explainedBy: l.Cooldown.Since})
	default:
		return r.refuse(e, refusal{err: ErrHeld, requester: c.Holder, explainedBy: l.Grant.Token})
	}
}

// grantNow grants a free lease to the request in this entry.
func (t *Table) grantNow(e Entry, r Result, c Acquire) Result {
	granted := &Lease{Name: c.Name, Grant: c.newGrant(e)}
	return t.putGranted(e, r, granted)
}

// newGrant returns the grant that entry e makes to c. An entry makes at most one grant, so the index of
// the entry can serve as the fencing token.
func (c Acquire) newGrant(e Entry) *Grant {
	return &Grant{
		Token:     e.Index,
		Term:      e.Term,
		Renewal:   e.Index,
		Holder:    c.Holder,
		RequestID: c.RequestID,
		Value:     c.Value,
		TTL:       c.TTL,
		LockDelay: c.LockDelay,
		Place:     e.Index,     // the position that the request would have had in the queue
		Taken:     c.Wait == 0, // needed only to replay old logs
		GrantedAt: e.At,
		RenewedAt: e.At,
	}
}

// putGranted stores a lease whose grant this entry has made, and adds the lease and its event to r.
// r.Ended is nil unless the same entry has ended the previous grant.
func (t *Table) putGranted(e Entry, r Result, granted *Lease) Result {
	t.put(granted)
	r.Events = append(r.Events, grantedEvent(e, granted, r.Ended))
	return r.with(granted)
}

// recognizeRetry reports whether c repeats an earlier request, for example after a lost response. If
// so, it also returns the result of the retry.
func (t *Table) recognizeRetry(e Entry, r Result, c Acquire) (_ Result, isRetry bool) {
	// The original request may hold the lease, be in the queue, or have had a grant that has ended.
	if r.Lease.HeldBy(c.Holder, c.RequestID) {
		r.Replayed = true
		r.Lease = t.markTaken(r.Lease, c)
		return r, true
	}
	if w := t.waiters.find(c.request()); w != nil {
		r.Replayed = true
		r.Waiter = w
		return r, true
	}
	if ended := t.ended.byRequest(c.Name, c.Holder, c.RequestID); ended != nil {
		return r.refuseEnded(e, ended), true
	}
	return r, false
}

// reclaims reports whether c may replace the live grant of l.
func (c Acquire) reclaims(l *Lease) bool {
	if !c.Reclaim || l.State() != Held {
		return false
	}
	isOwn := l.Grant.Holder == c.Holder && c.accepts(l.Name)
	tokenMatches := c.ReclaimToken == 0 || c.ReclaimToken == l.Grant.Token
	return isOwn && tokenMatches
}

// reclaim replaces the holder's grant with a new grant. The waiters stay in the queue.
func (t *Table) reclaim(e Entry, r Result, c Acquire) Result {
	granted := &Lease{Name: c.Name, Grant: c.newGrant(e), Waiters: r.Lease.Waiters}
	r = t.end(e, r, Reclaimed)
	return t.putGranted(e, r, granted)
}

// apply records the renewal in the grant. The token stays the same.
func (c Renew) apply(t *Table, e Entry) Result { return t.renew(e, Result{}, c) }

// renew applies one renewal. Whether the renewal succeeds or is refused, renew appends exactly one
// event to r.Events.
func (t *Table) renew(e Entry, r Result, c Renew) Result {
	l := t.Get(c.Name)
	r.Name = c.Name
	r.Lease = l
	if err := l.checkToken(c.Holder, c.Token); err != nil {
		return t.refuseToken(e, r, refusal{err: err, requester: c.Holder, token: c.Token})
	}
	g := *l.Grant
	g.Renewal = e.Index
	g.RenewedAt = e.At
	g.Renewals++
	g.Taken = true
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

// apply applies the renewals in order.
func (c RenewMany) apply(t *Table, e Entry) Result {
	r := Result{Each: make([]Result, len(c.Renewals)), Events: make([]Event, len(c.Renewals))}
	for i, renewal := range c.Renewals {
		// The individual results and the combined result share one array of events. Renewal i gets
		// an empty slice with room for one event, so its append fills r.Events[i].
		single := Result{Entry: e, Events: r.Events[i : i : i+1]}
		r.Each[i] = t.renew(e, single, Renew{Name: renewal.Name, Holder: c.Holder, Token: renewal.Token})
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
		if ended.matches(c.Name, Released) && ended.Holder == c.Holder {
			return r.alreadyEnded(ended)
		}
		return t.refuseToken(e, r, refusal{err: err, requester: c.Holder, token: c.Token})
	}
	r = t.end(e, r, Released)
	return t.grantNext(e, r, l.Waiters)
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
		return t.refuseToken(e, r, refusal{err: ErrLost, token: c.Token})
	case l.Grant.Renewal != c.Renewal:
		return r.refuse(e, refusal{err: ErrRenewed, token: c.Token, explainedBy: l.Grant.Renewal})
	case c.Term != e.Term:
		return r.refuse(e, refusal{err: ErrOldTerm, token: c.Token, explainedBy: t.leadEntry.Index})
	}
	r = t.end(e, r, Expired)
	return t.coolOrGrantNext(e, r, l)
}

// apply ends the grant. Like an expiry, a revocation starts the lock delay, because the holder may
// still be working.
func (c Revoke) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}
	if l.Live(c.Token) == nil {
		if ended := t.ended.byToken(c.Token); ended.matches(c.Name, Revoked) {
			return r.alreadyEnded(ended)
		}
		return t.refuseToken(e, r, refusal{err: ErrLost, token: c.Token})
	}
	r = t.endWithReason(e, r, Revoked, SignedReason(c.Reason, c.By))
	return t.coolOrGrantNext(e, r, l)
}

// alreadyEnded returns the result of a Release or a Revoke that repeats a successful command.
func (r Result) alreadyEnded(ended *Ended) Result {
	r.Already = true
	r.Ended = ended
	return r
}

// end ends the grant of r.Lease and records how it ended. The returned result shows the lease as
// free, but the table still contains the old lease: the caller must store its next state.
func (t *Table) end(e Entry, r Result, how How) Result { return t.endWithReason(e, r, how, "") }

// endWithReason is like end, and also records the [Ended.Reason].
func (t *Table) endWithReason(e Entry, r Result, how How, reason string) Result {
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
	ev.Token = g.Token
	ev.Delay = g.LockDelay
	r.Events = append(r.Events, ev)
	if t.isSlot(r.Name) {
		return t.leaveSlot(e, r)
	}
	return r
}

// apply ends the lock delay. Unlike an Expire, a Reopen from an earlier term is valid: the leader
// that proposed it saw the whole delay pass, and a lock delay cannot be renewed.
func (c Reopen) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}
	if l.State() != Cooling || l.Cooldown.Token != c.Token {
		return r.refuse(e, refusal{err: ErrNotCooling, token: c.Token})
	}
	ev := newEvent(e, KindReopened, c.Name)
	ev.Token = c.Token
	ev.Other = l.Cooldown.Since
	r.Events = append(r.Events, ev)
	return t.grantNext(e, r, l.Waiters)
}

// apply records the new leader. The first Lead in the log also sets the cluster ID.
func (c Lead) apply(t *Table, e Entry) Result {
	if t.clusterID == "" {
		t.clusterID = c.ClusterID
	}
	t.leader = c
	t.leadEntry = e
	return Result{Events: []Event{newEvent(e, KindLeader, c.Node)}}
}
