package check

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"leasehold/lease"
	"leasehold/torture/history"
)

// checkAnswers checks P14: each response is the result of its log entry, and the order of the
// entries agrees with real time. Together these two facts prove linearizability, with the log as
// the linear order.
func checkAnswers(r *run, f *finding) {
	f.unit = "answers"
	beyond := 0
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		if o.Redirects > 1 {
			f.violated(newViolation(fmt.Sprintf("%s was redirected %d times, but at most one redirect is allowed", o.Client, o.Redirects), o))
		}
		if !o.Answered() || o.Kind == history.StaleGet || o.Answer.Index == 0 || o.Answer.Index < r.replay.first {
			continue
		}
		if o.Answer.Index > r.replay.last {
			if r.complete() {
				f.violated(newViolation(fmt.Sprintf("%s received a response from index %d, but the log ends at %d", o.Client, o.Answer.Index, r.replay.last), o))
			} else {
				beyond++
			}
			continue
		}
		f.checked++
		if wrong := r.explain(o); wrong != "" {
			v := newViolation(wrong, o)
			if s := r.replay.at(o.Answer.Index); s != nil {
				v = v.withEntries(s.entry)
			}
			f.violated(v)
		}
	}
	r.checkRealTime(f)
	r.checkAsked(f)
	r.checkFullQueue(f)
	r.checkRemaining(f)
	for _, v := range r.rules["P14"].violations {
		f.violated(v)
	}
	if beyond > 0 {
		f.undecided = true
		f.note = fmt.Sprintf("%d responses refer to entries beyond the part of the log that was read", beyond)
	}
}

// explain compares a response with the log. It describes the mismatch, or returns "" if there is
// none.
func (r *run) explain(o *history.Operation) string {
	switch o.Kind {
	case history.Get:
		return wrongLease(o, r.replay.lease(o.Name, o.Answer.Index))
	case history.ReadValue:
		return wrongRegister(o, r.replay.register(o.Register, o.Answer.Index))
	case history.Lookup:
		return wrongLookup(o, r.replay.withSlots(o.Name, o.Answer.Index))
	}
	if r.refusedWithoutEntry(o) {
		if o.Guard == "" || r.replay.lease(o.Guard, o.Answer.Index).Live(o.Token) != nil {
			return fmt.Sprintf("the first write of %s to %s was refused at index %d, but the log would accept it", o.Client, o.Register, o.Answer.Index)
		}
		return ""
	}
	s := r.replay.at(o.Answer.Index)
	res, own := resultFor(o, s)
	switch {
	case o.Outcome == history.Refused:
		return wrongRefusal(o, s, res, own)
	case o.Kind == history.Acquire:
		return r.wrongGrant(o, s, own)
	case !own:
		return fmt.Sprintf("%s was told that its %s took effect at index %d, but the log has a different entry there", o.Client, o.Kind, s.entry.Index)
	case res.Err != nil:
		return fmt.Sprintf("%s was told that its %s took effect at index %d, but the log refuses it: %v", o.Client, o.Kind, s.entry.Index, res.Err)
	}
	return wrongDetail(o, res)
}

// refusedWithoutEntry reports whether o is a refused write to a register that did not exist. The
// leader refuses such a write after a read, without a log entry.
func (r *run) refusedWithoutEntry(o *history.Operation) bool {
	return o.Kind == history.Write && o.Outcome == history.Refused && r.replay.register(o.Register, o.Answer.Index) == nil
}

// resultFor returns the part of a step's result that concerns o. own reports whether the step's
// entry contains the command that o requested.
func resultFor(o *history.Operation, s *step) (res lease.Result, own bool) {
	i := slices.Index(contentsOf(s.entry.Command), contentOf(o))
	if _, many := s.entry.Command.(lease.RenewMany); many && i >= 0 {
		return s.result.Each[i], true
	}
	return s.result, i >= 0
}

// wrongGrant describes how a successful acquire contradicts the log, or returns "". The response
// must refer either to the entry that made the grant, which may be the entry that ended the
// previous grant, or to the acquire's own entry, which found that the grant already existed.
func (r *run) wrongGrant(o *history.Operation, s *step, own bool) string {
	l := s.result.For(leaseOf(o)).Lease
	if l.State() != lease.Held || l.Name != leaseOf(o) || !l.HeldBy(o.Holder, o.RequestID) {
		return fmt.Sprintf("%s was told that its request %s is granted at index %d, but the log grants it nothing", o.Client, o.RequestID, o.Answer.Index)
	}
	switch token := l.Grant.Token; {
	case token != o.Answer.Token:
		return fmt.Sprintf("%s was told token %d at index %d, but the log has token %d", o.Client, o.Answer.Token, o.Answer.Index, token)
	case !own && token != s.entry.Index:
		return fmt.Sprintf("%s was told that index %d made its grant, but that entry is about something else", o.Client, o.Answer.Index)
	case own && o.Answer.Replayed != s.result.Replayed:
		return fmt.Sprintf("%s was told replayed %t at index %d, but the log says %t", o.Client, o.Answer.Replayed, o.Answer.Index, s.result.Replayed)
	case own && o.ReclaimToken != 0 && s.result.Ended != nil && s.result.Ended.Token != o.ReclaimToken:
		return fmt.Sprintf("%s asked to reclaim token %d, but entry %d ended token %d", o.Client, o.ReclaimToken, o.Answer.Index, s.result.Ended.Token)
	}
	return cmp.Or(wrongGeneration(o, l.Grant), wrongRemaining(o, l.Grant))
}

// wrongGeneration compares the generation in a response with the grant g.
func wrongGeneration(o *history.Operation, g *lease.Grant) string {
	if want := cmp.Or(g.Generation, g.Token); o.Answer.Generation != want && o.Kind != history.RenewMany {
		return fmt.Sprintf("%s was told generation %d for token %d, but the log has generation %d", o.Client, o.Answer.Generation, g.Token, want)
	}
	return ""
}

func wrongRemaining(o *history.Operation, g *lease.Grant) string {
	if left := o.Answer.RemainingMillis; left != nil && (*left < 0 || *left > g.TTL.Milliseconds()) {
		return fmt.Sprintf("%s was told that %d ms remain of a grant that has a TTL of %v", o.Client, *left, g.TTL)
	}
	return ""
}

// wrongDetail compares the remaining fields of a response with the result in the log. It describes
// the mismatch, or returns "".
func wrongDetail(o *history.Operation, res lease.Result) string {
	switch o.Kind {
	case history.Renew, history.RenewMany:
		if o.Answer.Token != 0 && o.Answer.Token != res.Lease.Grant.Token {
			return fmt.Sprintf("%s renewed token %d but received token %d", o.Client, o.Token, o.Answer.Token)
		}
		return cmp.Or(wrongGeneration(o, res.Lease.Grant), wrongRemaining(o, res.Lease.Grant))
	case history.Release, history.Revoke:
		if o.Answer.Already != res.Already {
			return fmt.Sprintf("%s was told already %t at index %d, but the log says %t", o.Client, o.Answer.Already, o.Answer.Index, res.Already)
		}
		if ended := o.Answer.EndedIndex; ended != 0 && ended != res.Ended.Index {
			return fmt.Sprintf("%s was told that token %d ended at index %d, but it ended at %d", o.Client, o.Token, ended, res.Ended.Index)
		}
	case history.Write:
		if highest := o.Answer.HighestToken; highest != 0 && highest != res.Register.HighestToken {
			return fmt.Sprintf("%s was told that the highest token of %s is %d, but it is %d", o.Client, o.Register, highest, res.Register.HighestToken)
		}
	}
	return ""
}

// refusals maps each error code of the API to the errors of the lease table that justify it.
var refusals = map[string][]error{
	"held": {lease.ErrHeld}, "cooling": {lease.ErrCooling}, "not_holder": {lease.ErrNotHolder},
	"lease_lost": {lease.ErrLost}, "request_ended": {lease.ErrRequestEnded},
	"stale_token": {lease.ErrStaleToken, lease.ErrNotLive},
}

// wrongRefusal describes why the state at the response's index does not justify a refusal. It
// returns "" if the refusal is justified.
func wrongRefusal(o *history.Operation, s *step, res lease.Result, own bool) string {
	if o.Code == "wait_timeout" {
		c, ok := s.entry.Command.(lease.Abandon)
		if !ok || (history.Attempt{Name: c.Name, Holder: c.Holder, RequestID: c.RequestID}) != o.Attempt() || res.Err != nil {
			return fmt.Sprintf("%s was told that its wait had ended at index %d, but the log does not end it", o.Client, o.Answer.Index)
		}
		return ""
	}
	// An acquire without a wait may be refused while the same request waits on another connection.
	waits := o.Kind == history.Acquire && o.Wait == 0 && res.Waiter != nil && (o.Code == "held" || o.Code == "cooling")
	switch {
	case !own:
		return fmt.Sprintf("%s was refused with %s at index %d, but the log has a different entry there", o.Client, o.Code, o.Answer.Index)
	case waits:
		return ""
	case res.Err == nil:
		return fmt.Sprintf("%s was refused with %s at index %d, but the log shows that the request was applied", o.Client, o.Code, o.Answer.Index)
	case !slices.ContainsFunc(refusals[o.Code], func(e error) bool { return errors.Is(res.Err, e) }):
		return fmt.Sprintf("%s was refused with %s at index %d, but the log says: %v", o.Client, o.Code, o.Answer.Index, res.Err)
	}
	return ""
}

func wrongLease(o *history.Operation, l *lease.Lease) string {
	var want history.Answer
	switch l.State() {
	case lease.Held:
		want.Token, want.Holder, want.Generation = l.Grant.Token, l.Grant.Holder, l.Grant.Generation
	case lease.Shared:
		want.Generation, want.SlotsHeld = l.Sharing.Generation, l.Sharing.Held
	}
	switch got := o.Answer; {
	case got.State != string(l.State()) || got.Token != want.Token || got.Holder != want.Holder:
		return fmt.Sprintf("%s read at index %d that %s is %s, token %d of %q; according to the log it is %s, token %d of %q", o.Client, got.Index,
			o.Name, got.State, got.Token, got.Holder, l.State(), want.Token, want.Holder)
	case got.Generation != want.Generation || got.SlotsHeld != want.SlotsHeld:
		return fmt.Sprintf("%s read at index %d that %s has generation %d and %d held slots; according to the log it has generation %d and %d held slots",
			o.Client, got.Index, o.Name, got.Generation, got.SlotsHeld, want.Generation, want.SlotsHeld)
	}
	return ""
}

func wrongRegister(o *history.Operation, reg *lease.Register) string {
	value, highest := "", uint64(0)
	if reg != nil {
		value, highest = reg.Value, reg.HighestToken
	}
	if o.Answer.Value != nil && *o.Answer.Value == value && o.Answer.HighestToken == highest {
		return ""
	}
	return fmt.Sprintf("%s read a state of %s at index %d that does not match the log", o.Client, o.Register, o.Answer.Index)
}

// wrongLookup compares the response to a lookup with the holders of the lease and its slots. It
// describes the mismatch, or returns "".
func wrongLookup(o *history.Operation, leases []*lease.Lease) string {
	token := uint64(0)
	for _, l := range leases {
		if l.HeldBy(o.Holder, o.RequestID) {
			token = l.Grant.Token
		}
	}
	if told := o.Answer.State == "granted"; told == (token != 0) && (!told || o.Answer.Token == token) {
		return ""
	}
	return fmt.Sprintf("%s looked up its request %s at index %d and was told %q, token %d; according to the log it holds %s under token %d",
		o.Client, o.RequestID, o.Answer.Index, o.Answer.State, o.Answer.Token, o.Name, token)
}

// checkRealTime checks that an operation that returned before another operation was called also
// comes first in the log. A read has no entry of its own, so it may have the same index as the
// earlier operation.
func (r *run) checkRealTime(f *finding) {
	var byCall, byReturn []*history.Operation
	for i := range r.h.Operations {
		if o := &r.h.Operations[i]; o.Answered() && o.Answer.Index != 0 && o.Kind != history.StaleGet {
			byCall, byReturn = append(byCall, o), append(byReturn, o)
		}
	}
	slices.SortFunc(byCall, func(a, b *history.Operation) int { return cmp.Compare(a.Call, b.Call) })
	slices.SortFunc(byReturn, func(a, b *history.Operation) int { return cmp.Compare(a.Return, b.Return) })
	var highest *history.Operation // has the highest index of all operations that returned before o was called
	for _, o := range byCall {
		for len(byReturn) > 0 && byReturn[0].Return < o.Call {
			if highest == nil || byReturn[0].Answer.Index > highest.Answer.Index {
				highest = byReturn[0]
			}
			byReturn = byReturn[1:]
		}
		if highest == nil {
			continue
		}
		if o.Answer.Index < highest.Answer.Index || o.Answer.Index == highest.Answer.Index && hasOwnEntry(o) {
			f.violated(newViolation(fmt.Sprintf("a response from index %d was received before %s sent its request, but that request's response is from index %d", highest.Answer.Index, o.Client, o.Answer.Index), highest, o))
		}
	}
}

// checkAsked checks that the log contains no request that no client sent, and no request whose
// client was told that it would never be applied.
func (r *run) checkAsked(f *finding) {
	if r.p.Others {
		return
	}
	for c, indexes := range r.join.unclaimed {
		if len(indexes) == 0 || slices.ContainsFunc(r.join.asked[c], mayRepeat) {
			continue
		}
		s := r.replay.at(indexes[0])
		what := fmt.Sprintf("entry %d of the log was not requested by any client", s.entry.Index)
		var told *history.Operation
		for _, o := range r.join.asked[c] {
			if o.Outcome == history.Nothing {
				told = o
				what = fmt.Sprintf("%s was told that nothing happened, but entry %d applies the request", o.Client, s.entry.Index)
			}
		}
		f.violated(newViolation(what, told).withEntries(s.entry))
	}
}

// mayRepeat reports whether o can explain more entries than the entry in its response. A retried
// operation can, and so can an acquire: if it waits, one entry queues it and another entry grants
// it.
func mayRepeat(o *history.Operation) bool {
	return o.Outcome != history.Nothing && (o.Attempts > 1 || o.Kind == history.Acquire)
}
