package check_test

import (
	"cmp"
	"errors"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// flight is a simulated call that is in flight.
type flight struct {
	w    *simulation
	op   history.Operation
	done func(history.Operation)
	lost bool // the response will be lost
	over bool // the call has returned
}

// call sends a request over the simulated network. If safe is set, the call suffers no faults.
func (w *simulation) call(op history.Operation, safe bool, done func(history.Operation)) {
	op.Call = w.now
	f := &flight{w: w, op: op, done: done}
	if !safe && w.trouble(2) {
		f.op.Outcome = history.Nothing
		w.after(w.between(1, 20), func() { f.finish(f.op) })
		return
	}
	f.lost = !safe && w.trouble(3)
	w.after(simTimeout+op.Wait+2*time.Second, func() { f.giveUp() })
	if !safe && w.trouble(3) {
		return // the request is lost
	}
	delay := w.hop()
	if !safe && w.trouble(2) {
		delay = w.between(200, 500)
	}
	if repeatable := op.Kind == history.Renew || op.Kind == history.Release || op.Kind == history.Acquire && op.Wait == 0; repeatable && !safe && w.trouble(3) {
		f.op.Attempts = 2 // the first response is lost, and the client library retries
		w.after(delay/2, func() { w.apply(commandOf(f.op)) })
	}
	w.after(delay, func() { f.serve() })
}

func (f *flight) giveUp() {
	o := f.op
	o.Outcome = history.Unknown
	f.finish(o)
}

func (f *flight) finish(o history.Operation) {
	if f.over {
		return
	}
	f.over = true
	o.Return = f.w.now
	f.w.rec.Add(o)
	f.done(o)
}

// answer delivers the response, or breaks the connection if the response is to be lost.
func (f *flight) answer(o history.Operation) {
	if f.lost {
		o = f.op
		o.Outcome, o.Code = history.Unknown, history.ConnectionEnded
	}
	f.w.after(f.w.hop(), func() { f.finish(o) })
}

// endWait responds to a queued acquire, with either a grant or a timeout.
func (f *flight) endWait(r lease.Result) {
	o := f.op
	o.Answer.Index, o.Answer.Term = r.Entry.Index, r.Entry.Term
	o.Outcome, o.Answer.Token = history.OK, 0
	if r.Waiter != nil {
		o.Outcome, o.Code = history.Refused, "wait_timeout"
	} else {
		o.Answer.Token, o.Answer.Holder = r.Lease.Grant.Token, r.Lease.Grant.Holder
		addGrant(&o.Answer, r.Lease)
	}
	f.answer(o)
}

// addGrant is like addSlot, for an acquire or a renewal, whose response always has a generation.
func addGrant(a *history.Answer, l *lease.Lease) {
	addSlot(a, l)
	a.Generation = cmp.Or(a.Generation, a.Token)
}

// addSlot adds what a response says about the slots of l.
func addSlot(a *history.Answer, l *lease.Lease) {
	switch l.State() {
	case lease.Held:
		_, a.Slot = lease.SplitSlot(l.Name)
		a.Generation = l.Grant.Generation
	case lease.Shared:
		a.Generation, a.SlotsHeld = l.Sharing.Generation, l.Sharing.Held
	}
}

var simCodes = map[error]string{
	lease.ErrHeld: "held", lease.ErrCooling: "cooling", lease.ErrNotHolder: "not_holder", lease.ErrLost: "lease_lost",
	lease.ErrRequestEnded: "request_ended", lease.ErrStaleToken: "stale_token", lease.ErrNotLive: "stale_token",
}

// serve handles the request as the leader would, or as a follower would for a stale read.
func (f *flight) serve() {
	w, o := f.w, f.op
	switch o.Kind {
	case history.Get, history.StaleGet:
		t := &w.table
		if o.Kind == history.StaleGet {
			t = &w.follower
			o.Answer.Stale = true
		}
		l := t.Get(o.Name)
		o.Outcome, o.Answer.Index, o.Answer.State = history.OK, t.Applied().Index, string(l.State())
		if l.State() == lease.Held {
			o.Answer.Token, o.Answer.Holder = l.Grant.Token, l.Grant.Holder
		}
		addSlot(&o.Answer, l)
		f.answer(o)
		return
	case history.ReadValue:
		o.Outcome, o.Answer.Index, o.Answer.Value = history.OK, w.table.Applied().Index, new("")
		if reg := w.table.Register(o.Register); reg != nil {
			o.Answer.Value, o.Answer.HighestToken = &reg.Value, reg.HighestToken
		}
		f.answer(o)
		return
	case history.Lookup:
		o.Outcome, o.Answer.Index = history.OK, w.table.Applied().Index
		if l := w.table.Get(o.Name); l.HeldBy(o.Holder, o.RequestID) {
			o.Answer.State, o.Answer.Token = "granted", l.Grant.Token
		}
		f.answer(o)
		return
	case history.Renew, history.RenewMany:
		w.arrived(o)
	}
	r := w.apply(commandOf(o))
	if len(r.Each) > 0 {
		r = r.Each[0]
	}
	o.Answer.Index, o.Answer.Term, o.Outcome = r.Entry.Index, r.Entry.Term, history.OK
	switch {
	case r.Err != nil:
		o.Outcome, o.Code = history.Refused, simCodes[r.Err]
		if o.Code == "" {
			panic(errors.Join(errors.New("no code for"), r.Err))
		}
	case r.Waiter != nil:
		f.wait(r)
		return
	case o.Kind == history.Acquire:
		o.Answer.Token, o.Answer.Holder, o.Answer.Replayed = r.Lease.Grant.Token, r.Lease.Grant.Holder, r.Replayed
		o.Answer.RemainingMillis = new(int64(1))
		addGrant(&o.Answer, r.Lease)
	case r.Ended != nil:
		o.Answer.Already, o.Answer.EndedIndex = r.Already, r.Ended.Index
	case o.Kind == history.Write:
		o.Answer.HighestToken = r.Register.HighestToken
	default:
		o.Answer.Token = o.Token
		addGrant(&o.Answer, r.Lease)
	}
	f.answer(o)
}

// arrived records the arrival of a renewal at the leader, as an instrumented node would.
func (w *simulation) arrived(o history.Operation) {
	if w.table.Get(o.Name).Live(o.Token) != nil {
		w.rec.Add(history.Arrival{At: w.now, Node: w.leader(), Term: w.term, Name: o.Name, Token: o.Token, Left: time.Millisecond, Index: w.index + 1})
	}
}

// wait keeps the call in the queue until it is granted the lease or its wait times out.
func (f *flight) wait(r lease.Result) {
	w, a, place := f.w, f.op.Attempt(), r.Waiter.Place
	w.waiting[a] = append(w.waiting[a], f)
	if f.lost { // the client disconnects, which gives up its position
		w.after(w.between(1, 1+int(f.op.Wait.Milliseconds())), func() {
			f.giveUp()
			w.apply(lease.Abandon{Name: a.Name, Holder: a.Holder, RequestID: a.RequestID, Place: place, Reason: lease.WaitOver})
		})
	}
	w.after(f.op.Wait, func() {
		if waiter := w.table.Waiting(a.Name, a.Holder, a.RequestID); waiter != nil && waiter.Place == place {
			w.apply(lease.Abandon{Name: a.Name, Holder: a.Holder, RequestID: a.RequestID, Place: place, Reason: lease.WaitOver})
		}
	})
}

func commandOf(o history.Operation) lease.Command {
	switch o.Kind {
	case history.Acquire:
		return lease.Acquire{Name: o.Name, Holder: o.Holder, RequestID: o.RequestID, TTL: o.TTL, Wait: o.Wait, LockDelay: o.LockDelay, Reclaim: o.Reclaim, Slots: o.Slots}
	case history.Renew:
		return lease.Renew{Name: o.Name, Holder: o.Holder, Token: o.Token, TTL: o.TTL, Value: o.Value}
	case history.RenewMany:
		return lease.RenewMany{Holder: o.Holder, Renewals: []lease.Renewal{{Name: o.Name, Token: o.Token}}}
	case history.Release:
		return lease.Release{Name: o.Name, Holder: o.Holder, Token: o.Token}
	case history.Revoke:
		return lease.Revoke{Name: o.Name, Token: o.Token, Reason: o.Reason}
	}
	return lease.Write{Register: o.Register, Value: *o.Value, Token: o.Token, Lease: o.Guard}
}
