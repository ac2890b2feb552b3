package check

import (
	"fmt"
	"math"
	"slices"

	"leasehold/lease"
	"leasehold/torture/history"
)

// A slot is an ordinary lease, so most checks apply to it unchanged. This file relates a lease to its
// slots, first in the rules for the log (rules.go) and then in the models for Porcupine (model.go).

// baseOf returns the lease that a slot belongs to. For any other name, it returns that name.
func baseOf(name string) string {
	base, _ := lease.SplitSlot(name)
	return base
}

// leaseOf returns the lease that the response of o describes. For an acquire, that may be a slot.
func leaseOf(o *history.Operation) string {
	if o.Kind == history.Acquire && o.Answer.Slot != 0 {
		return lease.SlotName(o.Name, o.Answer.Slot)
	}
	return o.Name
}

// accepts reports whether a request with the given limit may be granted a slot. Slot 0 is the lease
// itself, which only a request without a limit may be granted.
func accepts(limit, slot int) bool { return slot <= limit && (slot == 0) == (limit == 0) }

// readyOf returns [lease.Sharing.Ready], or 0 if l is not shared.
func readyOf(l *lease.Lease) uint64 {
	if l.State() != lease.Shared {
		return 0
	}
	return l.Sharing.Ready
}

// hasSlot reports whether some slot of a satisfies a condition.
func (a *account) hasSlot(condition func(*account) bool) bool {
	for _, slot := range a.slots {
		if condition(slot) {
			return true
		}
	}
	return false
}

// lowestFree returns the lowest free one of the slots 1 to limit, or 0 if there is none.
func (a *account) lowestFree(limit int) int {
	for slot := 1; slot <= limit; slot++ {
		if !a.slots[slot].isOccupied() {
			return slot
		}
	}
	return 0
}

// checkSlots checks a grant of the lease base, or of one of its slots, to a request with the given
// limit. The model does not contain the grant yet.
func (rs *rules) checkSlots(base *account, ev lease.Event, limit int, reclaims bool) {
	name, slot := lease.SplitSlot(ev.Name)
	switch {
	case slot == 0 && base.hasSlot((*account).isOccupied):
		rs.broken("P7", "entry %d grants %s to %s while one of its slots is occupied", ev.Index, ev.Name, ev.Holder)
	case slot != 0 && base.isOccupied():
		rs.broken("P7", "entry %d grants %s to %s while %s is held or cooling", ev.Index, ev.Name, ev.Holder, name)
	case !accepts(limit, slot) || !reclaims && slot != base.lowestFree(limit):
		rs.broken("P7", "entry %d grants %s to a request for %d slots, which should get a different one", ev.Index, ev.Name, limit)
	}
	if slot == 0 {
		return
	}
	if !reclaims && !base.hasSlot(func(a *account) bool { return a.live != nil }) {
		base.generation = ev.Index
	}
	if got := rs.now.result.For(ev.Name).Lease.Grant.Generation; got != base.generation {
		rs.broken("P7", "entry %d grants %s with generation %d instead of %d", ev.Index, ev.Name, got, base.generation)
	}
}

// family is the state of a lease and its slots in the models for Porcupine.
type family struct {
	// leases has the lease itself, followed by its slots up to the highest one that any act concerned.
	// A step copies the slice before it changes an element.
	leases []leaseState
	last   uint64 // the token of the latest act that grants
	// generation is used only by blackBox. It is that of the latest grant of a slot, or 0 if all slots
	// are known to be free.
	generation uint64
}

func (f family) equal(g family) bool {
	return f.last == g.last && f.generation == g.generation && slices.Equal(f.leases, g.leases)
}

func (f family) String() string {
	text := ""
	for slot, l := range f.leases[1:] {
		if l.phase != lease.Free {
			text += fmt.Sprintf(", slot %d %v", slot+1, l)
		}
	}
	if text != "" && f.leases[0].phase == lease.Free {
		return string(lease.Shared) + text
	}
	return f.leases[0].String() + text
}

// step applies an act to the one lease or slot that it concerns.
func (f family) step(a act, step func(leaseState, act) (bool, leaseState)) (ok bool, next family) {
	f.leases = slices.Clone(f.leases)
	for len(f.leases) <= a.slot {
		f.leases = append(f.leases, leaseState{phase: lease.Free})
	}
	ok, f.leases[a.slot] = step(f.leases[a.slot], a)
	if a.kind == grants {
		ok, f.last = ok && a.after <= f.last, a.token
	}
	return ok, f
}

// exact extends [leaseState.exact] to a lease with slots. It allows the refusal of a free slot only
// while other requests wait.
func (f family) exact(a act) (bool, family) {
	isFree := func(l leaseState) bool { return l.phase == lease.Free }
	slots := f.leases[1:]
	switch {
	case a.slot != 0 && a.kind == grants && !isFree(f.leases[0]):
		return false, f
	case a.slot != 0 || !slices.ContainsFunc(slots, func(l leaseState) bool { return !isFree(l) }):
		return f.step(a, leaseState.exact)
	case a.kind == held: // From here on, the act concerns a shared lease.
		return a.othersWait || a.limit <= len(slots) && !slices.ContainsFunc(slots[:a.limit], isFree), f
	}
	return a.kind == notFree || a.kind == over || a.kind == sees && a.state == lease.Shared, f
}

// blackBox extends [leaseState.blackBox] to a lease with slots. An exclusive grant or a new generation
// proves that all earlier grants have ended. Responses do not reveal every lock delay and waiter, so
// any refusal is allowed while a slot may be occupied.
func (f family) blackBox(a act) (bool, family) {
	ok, next := f.step(a, leaseState.blackBox)
	switch {
	case a.kind == grants && !accepts(a.limit, a.slot):
		return false, next
	case a.kind == held:
		return ok || f.generation != 0, next
	case a.state == lease.Shared:
		return ok && (f.generation != 0 || a.unknown), next
	case a.slot == 0 && (a.kind == cooling || a.kind == sees || a.kind == grants):
		next.generation = 0
		return ok && endAll(next.leases[1:], math.MaxUint64), next
	case a.kind == grants && (a.generation != f.generation || a.generation == 0):
		next.generation = a.generation
		return ok && f.last < a.generation && a.generation <= a.token && endAll(next.leases, a.generation), next
	}
	return ok, next
}

// endAll ends the grants whose tokens are below a limit. It reports whether all of them can have expired.
func endAll(leases []leaseState, below uint64) bool {
	for i, l := range leases {
		if l.token >= below {
			continue
		}
		if l.kept {
			return false
		}
		leases[i] = leaseState{phase: lease.Free, last: l.last}
	}
	return true
}
