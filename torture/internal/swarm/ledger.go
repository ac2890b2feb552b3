package swarm

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/expiry"
	"leasehold/fsm"
	"leasehold/lease"
	"leasehold/torture/internal/oracle"
)

// ledger is what the contenders have sent, and what they have been told. At the end of a run it is
// compared with the committed log. All nodes of a run share one clock, so the time at which a leader
// has appended an entry can be compared with the times of the clients.
type ledger struct {
	calls []*call
	known [1 + maxSlots]lease.Grant // the latest grant of each slot that a response has shown
	// promised has the ends of each timer that the responses have announced, oldest first.
	promised  map[timerInTerm][]time.Duration
	timingOut bool // the latest response has reported an unknown outcome
	expiries  int
	admits    int
}

// leases has the contended lease, followed by its slots. A free lease is nil.
type leases [1 + maxSlots]*lease.Lease

// contendedIn returns copies of those leases, which later entries do not change.
func contendedIn(t *lease.Table) (all leases) {
	for slot := range all {
		if l := t.Get(nameOf(slot)); l != nil {
			all[slot] = new(*l)
		}
	}
	return all
}

// timer is a TTL or a lock delay. A shared lease has a timer without a duration while a slot is free
// for its first waiter. The zero value means that no timer runs.
type timer struct {
	index    uint64 // of the entry that started it
	duration time.Duration
}

type timerInTerm struct{ index, term uint64 }

func timerOf(l *lease.Lease) timer {
	switch l.State() {
	case lease.Held:
		return timer{l.Grant.Renewal, l.Grant.TTL}
	case lease.Cooling:
		return timer{l.Cooldown.Since, l.Cooldown.Delay}
	case lease.Shared:
		return timer{index: l.Sharing.Ready}
	}
	return timer{}
}

// responseLimit is the time within which a request that does not wait gets its response (G9).
const responseLimit = 2 * time.Second

// missesResponse is called when a call has had no response for responseLimit.
func (p *process) missesResponse(c *call) {
	_ = p.ifAlive(func() error { // a killed process owes no response
		p.world.checker.Report(SlowResponse, "%s has had no response from %s for %v", c.id, p.machine.id, responseLimit)
		return nil
	})
}

// record notes the response to the latest attempt of a call, and checks what needs no log.
func (w *world) record(c *call, out cluster.Outcome, err error) {
	l, now := &w.ledger, w.now()
	c.returned, c.err = now, err
	_, l.timingOut = errors.AsType[*cluster.Unknown](err)
	if _, refused := errors.AsType[*cluster.Refusal](err); refused {
		c.isFinal, c.finalAt = true, out.Result.Entry.Index
	} else if err != nil && !isUnknown(err) && c.attempts == 1 {
		c.isFinal = true
	}
	if acquire, _ := c.command.(lease.Acquire); errors.Is(err, cluster.ErrWaitTimeout) && now-c.sent < acquire.Wait {
		w.checker.Report(WaiterDropped, "the wait of %s times out after %v instead of %v", c.id, now-c.sent, acquire.Wait)
	}
	state := out.Result.Lease
	if state == nil {
		return
	}
	if _, isAcquire := c.command.(lease.Acquire); isAcquire && err == nil {
		c.granted = state
	}
	if _, slot := lease.SplitSlot(state.Name); state.Grant != nil && state.Grant.Renewal > l.known[slot].Renewal {
		l.known[slot] = *state.Grant
	}
	if out.Remaining > 0 {
		t := timerInTerm{timerOf(state).index, out.Result.Entry.Term}
		l.promised[t] = append(l.promised[t], now+out.Remaining)
	}
}

// deadline returns the time before which a timer must not end, according to the responses of a term.
func (l *ledger) deadline(index, term uint64) time.Duration {
	return slices.Max(append(l.promised[timerInTerm{index, term}], 0))
}

// checkLedger applies the committed log to a table of its own, and checks each effect on the
// contended lease and its slots.
func (w *world) checkLedger(log []*raft.Log) {
	if len(w.ledger.calls) == 0 {
		return
	}
	calls := map[string]*call{}
	for _, c := range w.ledger.calls {
		calls[c.id] = c
	}
	var table lease.Table
	var ledSince time.Duration // when the current term began
	appended := map[uint64]time.Duration{}
	for _, e := range log {
		if e.Type != raft.LogCommand {
			continue
		}
		command, err := fsm.DecodeCommand(e.Data)
		if err != nil {
			w.checker.Report(Crash, "decode entry %d: %v", e.Index, err)
			return
		}
		all, term, at := contendedIn(&table), table.Applied().Term, e.AppendedAt.Sub(w.begun)
		result := table.Apply(lease.Entry{Index: e.Index, Term: e.Term}, command)
		for _, event := range result.Events {
			name, slot := lease.SplitSlot(event.Name)
			before := all[slot]
			started := appended[timerOf(before).index]
			switch {
			case name != contended:
			case event.Kind == lease.KindExpired:
				w.checkRenewals(before, e, at)
				w.ledger.expiries++
				fallthrough
			case event.Kind == lease.KindReopened:
				w.checkEnd(timerOf(before), max(started, ledSince), e, at)
			case event.Kind == lease.KindReleased && event.Reason != "": // An Abandon has ended a grant.
				w.checkEnd(timerOf(before), max(started, ledSince), e, at)
			case event.Kind == lease.KindAbandoned && calls[event.RequestID].term < e.Term && at < ledSince+expiry.WaitGrace:
				w.checker.Report(WaiterDropped, "entry %d drops %s only %v after the change of leader", e.Index, event.RequestID, at-ledSince)
			case event.Kind == lease.KindGranted:
				w.checkEffect(calls[event.RequestID], before, result)
				w.checkGrant(calls[event.RequestID], slot, all, contendedIn(&table), result)
			case event.Kind == lease.KindRenewed:
				w.checkEffect(calls[result.Lease.Grant.Value], before, result)
			}
		}
		if e.Term > term {
			ledSince = at
		}
		if _, isAdmit := command.(lease.Admit); isAdmit && result.Err == nil {
			w.ledger.admits++
		}
		appended[e.Index] = at
	}
}

// checkGrant checks the grant of a slot to a call against the other slots (G2), against the queue, and
// against the response. Slot 0 stands for the lease itself.
func (w *world) checkGrant(c *call, slot int, before, after leases, result lease.Result) {
	g, name := after[slot].Grant, nameOf(slot)
	reclaims := result.Ended != nil && result.Ended.How == lease.Reclaimed
	if g.Place == g.Token && !reclaims && before[0] != nil && before[0].Waiters > 0 {
		w.checker.Report(WaiterDropped, "entry %d grants %s to %s, ahead of a waiter", g.Token, name, c.id)
	}
	generation := g.Token
	if reclaims {
		generation = before[slot].Grant.Generation
	}
	for other, l := range after {
		switch {
		case other == slot || l == nil || l.State() == lease.Shared:
		case slot == 0 || other == 0:
			w.checker.Report(oracle.TwoHolders, "entry %d grants %s while %s is %s", g.Token, name, l.Name, l.State())
		case l.Grant != nil:
			generation = l.Grant.Generation
		}
	}
	if slot != 0 && g.Generation != generation {
		w.checker.Report(WrongGrant, "entry %d grants %s with generation %d instead of %d", g.Token, name, g.Generation, generation)
	}
	if l := c.granted; l != nil && (l.Name != name || l.Live(g.Token) == nil || l.Grant.Generation != g.Generation) {
		w.checker.Report(WrongGrant, "entry %d grants %s to %s, but the response shows %s with %+v", g.Token, name, c.id, l.Name, l.Grant)
	}
}

// checkEnd checks that entry e, which was appended at the given time, may end a timer (G4), and that
// nothing has prolonged that timer (G5).
func (w *world) checkEnd(t timer, started time.Duration, e *raft.Log, at time.Duration) {
	if due := max(started+t.duration, w.ledger.deadline(t.index, e.Term)); at < due {
		w.checker.Report(EarlyExpiry, "entry %d ends the timer of entry %d at %.4fs, %v early", e.Index, t.index, at.Seconds(), due-at)
	}
	if ends := w.ledger.promised[timerInTerm{t.index, e.Term}]; len(ends) > 0 && slices.Max(ends)-ends[0] > expiry.ProposalRetry {
		w.checker.Report(LateExpiry, "the end of the timer of entry %d has moved by %v without a renewal", t.index, slices.Max(ends)-ends[0])
	}
}

// checkRenewals checks that no renewal should have prevented the expiry in entry e (G10). A renewal that
// is refused because of a transfer only delays the expiry.
func (w *world) checkRenewals(expired *lease.Lease, e *raft.Log, at time.Duration) {
	deadline := w.ledger.deadline(expired.Grant.Renewal, e.Term)
	for _, c := range w.ledger.calls {
		if renew, ok := c.command.(lease.Renew); !ok || renew.Token != expired.Grant.Token || c.term != e.Term || c.sent >= deadline {
			continue
		}
		_, refused := errors.AsType[*cluster.Refusal](c.err)
		if refused || isTransferring(c.err) && at < c.returned+expiry.RenewalGrace {
			w.checker.Report(RenewalIgnored, "entry %d ends token %d at %.4fs, although its renewal %s arrived at %.4fs, %v before the deadline (%v)",
				e.Index, expired.Grant.Token, at.Seconds(), c.id, c.sent.Seconds(), deadline-c.sent, c.err)
		}
	}
}

// checkEffect checks that a call was allowed to grant or renew the lease.
func (w *world) checkEffect(c *call, before *lease.Lease, result lease.Result) {
	index := result.Entry.Index
	if c.isFinal && index > c.finalAt {
		w.checker.Report(FailureApplied, "%s takes effect in entry %d, although it has failed (%v)", c.id, index, c.err)
	}
	switch command := c.command.(type) {
	case lease.Acquire:
		if ended := result.Ended; ended != nil && ended.How == lease.Reclaimed && ended.Token != command.ReclaimToken {
			w.checker.Report(ConditionBroken, "%s reclaims token %d, but entry %d ends token %d", c.id, command.ReclaimToken, index, ended.Token)
		}
	case lease.Renew:
		if since := command.UnrenewedSince; since != nil && before.Grant.Renewal > *since {
			w.checker.Report(ConditionBroken, "%s renews in entry %d, although entry %d has renewed the grant after entry %d", c.id, index, before.Grant.Renewal, *since)
		}
	}
}

// sighting says since when a leader has had a timer.
type sighting struct {
	timerInTerm
	since time.Duration
}

// checkTimers checks that a healthy leader ends the current timers in time (G5). A failed transfer
// may delay that.
func (w *world) checkTimers(leader *process) {
	for slot, t := range leader.view.timers {
		seen := &leader.timers[slot]
		if now := (timerInTerm{t.index, leader.view.disk.Term}); now != seen.timerInTerm {
			*seen = sighting{now, w.now()}
		} else if t.index > 0 && w.overdue(max(seen.since, w.live.calmSince)+t.duration+expiry.RenewalGrace) {
			w.checker.Report(LateExpiry, "%s has not ended the timer of %v that entry %d started for %s", leader.machine.id, t.duration, t.index, nameOf(slot))
		}
	}
}
