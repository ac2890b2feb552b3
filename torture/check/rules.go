package check

import (
	"fmt"
	"slices"

	"leasehold/lease"
	"leasehold/torture/history"
)

// The replay uses package lease to compute the result of each entry. If package lease lacked a
// rule, the cluster and the replay would make the same mistake and agree with each other. This file
// therefore checks the events of the replay against a second, much smaller model of the rules.

// account is the state of one lease in the second model.
type account struct {
	live    *holding
	cooling uint64   // token of the grant whose lock delay is in effect, or 0
	queue   []waiter // first waiter first
	over    map[uint64]bool

	slots      map[int]*account
	generation uint64 // of the latest grant of a slot
}

// waiter is a request in a queue.
type waiter struct {
	place uint64 // log index at which the request was queued
	slots int
}

func (a *account) isOccupied() bool { return a != nil && (a.live != nil || a.cooling != 0) }

// dequeue removes the waiter that was queued at place. It returns a zero waiter if there is none.
func (a *account) dequeue(place uint64) (w waiter) {
	if i := slices.IndexFunc(a.queue, func(w waiter) bool { return w.place == place }); i >= 0 {
		w = a.queue[i]
		a.queue = slices.Delete(a.queue, i, i+1)
	}
	return w
}

// holding is a live grant.
type holding struct {
	token, renewal uint64
	holder, id     string // id is the request ID
}

// rules follows a log and collects the violations of each property.
type rules struct {
	accounts map[string]*account
	highest  map[string]uint64 // the highest token that each register has accepted
	found    map[string]*finding
	now      *step
}

// ruleOf returns the check for a property that only this file checks.
func ruleOf(id string) func(*run, *finding) {
	return func(r *run, f *finding) { *f = *r.rules[id] }
}

// addRules adds the findings of this file to f, for a property that also has other checks.
func (r *run) addRules(id string, f *finding) {
	if r.rules == nil {
		return
	}
	f.checked += r.rules[id].checked
	for _, v := range r.rules[id].violations {
		f.violated(v)
	}
}

func applyRules(r *replay) map[string]*finding {
	a := &rules{
		accounts: make(map[string]*account), highest: make(map[string]uint64),
		found: map[string]*finding{
			"P3": {unit: "grants"}, "P6": {unit: "writes"}, "P7": {unit: "grants"}, "P8": {unit: "expiries"},
			"P10": {unit: "uses of a token"}, "P11": {unit: "refused requests"}, "P12": {unit: "waiters"}, "P14": {unit: "refusals"},
		},
	}
	a.begin(r.start)
	for i := range r.steps {
		a.now = &r.steps[i]
		for _, ev := range a.now.result.Events {
			a.follow(ev)
		}
		if name := a.now.result.Name; name != "" {
			a.checkFirstWaiter(baseOf(name))
		}
	}
	return a.found
}

// checkFirstWaiter checks that an entry leaves nobody waiting for a free lease. A waiter for a free
// slot may remain, but the table must then tell the leader to admit it.
func (rs *rules) checkFirstWaiter(name string) {
	of, res := rs.account(name), rs.now.result.For(name)
	switch {
	case len(of.queue) == 0 || of.isOccupied():
	case !of.hasSlot((*account).isOccupied):
		rs.broken("P12", "%s is free after entry %d, but the request queued at index %d was not granted", name, rs.now.entry.Index, of.queue[0].place)
	case res.Name == name && of.lowestFree(of.queue[0].slots) != 0 && readyOf(res.Lease) == 0:
		rs.broken("P12", "a slot of %s is free after entry %d, but the request queued at index %d will not be admitted", name, rs.now.entry.Index, of.queue[0].place)
	}
}

func (rs *rules) begin(t *lease.Table) {
	if t == nil {
		return
	}
	for l := range t.Ascend("") {
		of := rs.account(l.Name)
		switch g := l.Grant; l.State() {
		case lease.Held:
			of.live = &holding{g.Token, g.Renewal, g.Holder, g.RequestID}
		case lease.Cooling:
			of.cooling = l.Cooldown.Token
		case lease.Shared:
			of.generation = l.Sharing.Generation
		}
		for w := range t.WaitersOf(l.Name) {
			of.queue = append(of.queue, waiter{w.Place, w.Slots})
		}
	}
	for reg := range t.Snapshot().AllRegisters() {
		rs.highest[reg.Name] = reg.HighestToken
	}
}

func (rs *rules) account(name string) *account {
	of := rs.accounts[name]
	if of == nil {
		of = &account{over: make(map[uint64]bool), slots: make(map[int]*account)}
		rs.accounts[name] = of
		if base, slot := lease.SplitSlot(name); slot != 0 {
			rs.account(base).slots[slot] = of
		}
	}
	return of
}

func (rs *rules) broken(id, format string, args ...any) {
	rs.found[id].violated(Violation{What: fmt.Sprintf(format, args...), Entries: []history.Entry{rs.now.entry}})
}

// follow checks one event and applies it to the model.
func (rs *rules) follow(ev lease.Event) {
	of := rs.account(ev.Name)
	switch ev.Kind {
	case lease.KindGranted:
		rs.granted(of, ev)
	case lease.KindRenewed:
		if rs.uses(of, ev) {
			of.live.renewal = ev.Index
		}
	case lease.KindExpired:
		rs.expired(of, ev)
		of.live = nil
	case lease.KindReleased, lease.KindRevoked, lease.KindReclaimed:
		rs.uses(of, ev)
		of.live = nil
	case lease.KindCooling:
		of.cooling = ev.Token
	case lease.KindReopened:
		of.cooling = 0
	case lease.KindQueued:
		rs.found["P12"].checked++
		c, _ := rs.now.entry.Command.(lease.Acquire)
		of.queue = append(of.queue, waiter{ev.Place, c.Slots})
	case lease.KindAbandoned:
		of.dequeue(ev.Place)
		of.over[ev.Place] = true
	case lease.KindWritten:
		rs.written(ev)
	case lease.KindRefused:
		rs.refused(of, ev)
	}
}

func (rs *rules) granted(of *account, ev lease.Event) {
	rs.found["P3"].checked++
	rs.found["P7"].checked++
	if ev.Token != ev.Index {
		rs.broken("P3", "entry %d grants %s with token %d", ev.Index, ev.Name, ev.Token)
	}
	if of.live != nil {
		rs.broken("P7", "entry %d grants %s to %s while token %d of %s is live", ev.Index, ev.Name, ev.Holder, of.live.token, of.live.holder)
	}
	if of.cooling != 0 {
		rs.broken("P8", "entry %d grants %s during the lock delay after token %d", ev.Index, ev.Name, of.cooling)
	}
	c, ownEntry := rs.now.entry.Command.(lease.Acquire)
	reclaims := ownEntry && slices.ContainsFunc(rs.now.result.Events, func(e lease.Event) bool { return e.Kind == lease.KindReclaimed })
	base := rs.account(baseOf(ev.Name)) // has the queue
	switch {
	case ev.Place == 0 && len(base.queue) > 0 && !reclaims:
		rs.broken("P12", "entry %d grants %s to %s, ahead of the request queued at index %d", ev.Index, ev.Name, ev.Holder, base.queue[0].place)
	case ev.Place != 0 && base.over[ev.Place]:
		rs.broken("P10", "entry %d grants %s to the request queued at index %d, whose wait had ended", ev.Index, ev.Name, ev.Place)
	case ev.Place != 0 && (len(base.queue) == 0 || base.queue[0].place != ev.Place):
		rs.broken("P12", "entry %d grants %s to the request queued at index %d, which was not first in the queue", ev.Index, ev.Name, ev.Place)
	}
	limit := c.Slots
	if ev.Place != 0 {
		limit = base.dequeue(ev.Place).slots
	}
	rs.checkSlots(base, ev, limit, reclaims)
	of.live = &holding{ev.Token, ev.Index, ev.Holder, ev.RequestID}
}

// uses checks that a command had an effect only if it carried the live token and came from that
// token's holder. It returns false if the lease has no live grant.
func (rs *rules) uses(of *account, ev lease.Event) bool {
	rs.found["P10"].checked++
	token, holder := usedBy(rs.now.entry.Command, ev)
	switch {
	case of.live == nil:
		rs.broken("P10", "entry %d: token %d of %s is %s, but nobody held the lease", ev.Index, token, ev.Name, ev.Kind)
		return false
	case of.live.token != token || of.live.token != ev.Token:
		rs.broken("P10", "entry %d carries token %d of %s but affects token %d; the live token is %d", ev.Index, token, ev.Name, ev.Token, of.live.token)
	case holder != "" && of.live.holder != holder:
		rs.broken("P10", "entry %d: %s uses token %d of %s, which belongs to %s", ev.Index, holder, token, ev.Name, of.live.holder)
	}
	return true
}

// usedBy returns the token that a command carried and the holder that sent the command.
func usedBy(c lease.Command, ev lease.Event) (token uint64, holder string) {
	switch c := c.(type) {
	case lease.Renew:
		return c.Token, c.Holder
	case lease.RenewMany:
		for _, one := range c.Renewals {
			if one.Name == ev.Name {
				return one.Token, c.Holder
			}
		}
	case lease.Release:
		return c.Token, c.Holder
	case lease.Revoke:
		return c.Token, ""
	case lease.Acquire: // a reclaim
		return ev.Token, c.Holder
	}
	return ev.Token, ""
}

// expired checks that an expiry refers to the grant's latest renewal, and to a deadline that was
// set in the entry's own term. Any other expiry could end the grant early.
func (rs *rules) expired(of *account, ev lease.Event) {
	rs.found["P8"].checked++
	c, ok := rs.now.entry.Command.(lease.Expire)
	switch {
	case !ok:
		rs.broken("P8", "entry %d ends token %d of %s as expired, but the entry is not an expiry", ev.Index, ev.Token, ev.Name)
	case of.live == nil || of.live.token != c.Token:
		rs.broken("P10", "entry %d expires token %d of %s, which is not live", ev.Index, c.Token, ev.Name)
	case of.live.renewal != c.Renewal:
		rs.broken("P8", "entry %d expires token %d of %s based on its renewal at index %d, but it was renewed at index %d", ev.Index, c.Token, ev.Name, c.Renewal, of.live.renewal)
	case c.Term != rs.now.entry.Term:
		rs.broken("P8", "entry %d of term %d expires token %d of %s based on a deadline of term %d", ev.Index, rs.now.entry.Term, c.Token, ev.Name, c.Term)
	}
}

// refused checks that the model agrees with the reason for a refusal.
func (rs *rules) refused(of *account, ev lease.Event) {
	rs.found["P14"].checked++
	if c, write := rs.now.entry.Command.(lease.Write); write {
		of = rs.account(c.Lease)
	}
	live := of.live != nil && of.live.token == ev.Token
	c, acquires := rs.now.entry.Command.(lease.Acquire)
	isOwn := func(a *account) bool { return a.live != nil && a.live.holder == c.Holder && a.live.id == c.RequestID }
	isShared := of.hasSlot((*account).isOccupied)
	switch {
	case ev.Cause == lease.ErrHeld && of.hasSlot(isOwn):
		rs.broken("P11", "entry %d refuses %s to request %s of %s, which holds one of its slots", ev.Index, ev.Name, c.RequestID, c.Holder)
	case ev.Cause == lease.ErrHeld && isShared && len(of.queue) == 0 && of.lowestFree(c.Slots) != 0:
		rs.broken("P14", "entry %d refuses %s to %s, but slot %d is free and nobody waits", ev.Index, ev.Name, ev.Holder, of.lowestFree(c.Slots))
	case ev.Cause == lease.ErrHeld && of.live == nil && !isShared:
		rs.broken("P14", "entry %d refuses %s to %s as held, but nobody holds it", ev.Index, ev.Name, ev.Holder)
	case ev.Cause == lease.ErrHeld && acquires && isOwn(of):
		rs.broken("P11", "entry %d refuses %s to request %s of %s, which holds it under token %d", ev.Index, ev.Name, c.RequestID, c.Holder, of.live.token)
	case ev.Cause == lease.ErrCooling && of.cooling == 0:
		rs.broken("P14", "entry %d refuses %s to %s as cooling, but no lock delay is in effect", ev.Index, ev.Name, ev.Holder)
	case (ev.Cause == lease.ErrLost || ev.Cause == lease.ErrNotLive) && live:
		rs.broken("P14", "entry %d says that token %d of %s has ended, but it is live", ev.Index, ev.Token, ev.Name)
	case ev.Cause == lease.ErrNotHolder && (!live || of.live.holder == ev.Holder):
		rs.broken("P14", "entry %d says that token %d of %s belongs to a holder other than %s, but the token belongs to that holder or has ended", ev.Index, ev.Token, ev.Name, ev.Holder)
	case ev.Cause == lease.ErrStaleToken && ev.Token >= rs.highest[ev.Name]:
		rs.broken("P6", "entry %d refuses token %d for %s, although the highest token is %d", ev.Index, ev.Token, ev.Name, rs.highest[ev.Name])
	}
}

func (rs *rules) written(ev lease.Event) {
	c, ok := rs.now.entry.Command.(lease.Write)
	if !ok {
		return
	}
	rs.found["P6"].checked++
	if c.Token != 0 && c.Token < rs.highest[c.Register] {
		rs.broken("P6", "entry %d writes to %s with token %d after token %d", ev.Index, c.Register, c.Token, rs.highest[c.Register])
	}
	if c.Token > ev.Index {
		rs.broken("P6", "entry %d writes to %s with token %d, which no grant can have before index %d; this locks out every writer with a real token", ev.Index, c.Register, c.Token, c.Token)
	}
	rs.highest[c.Register] = max(rs.highest[c.Register], c.Token)
	if c.Lease == "" {
		return
	}
	if of := rs.account(c.Lease); of.live == nil || of.live.token != c.Token {
		rs.broken("P10", "entry %d writes to %s under token %d of %s, which is not live", ev.Index, c.Register, c.Token, c.Lease)
	}
}
