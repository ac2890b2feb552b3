package check

import (
	"fmt"

	"github.com/anishathalye/porcupine"

	"leasehold/lease"
)

// act is an input of the model: one change to a lease, or one observation of the lease.
type act struct {
	kind   actKind
	token  uint64
	holder string
	state  lease.State // the observed state, if kind is sees
	// slot is the slot that the act concerns, or 0 for the lease itself. limit is the highest slot
	// that the request accepted.
	slot, limit int
	generation  uint64
	// othersWait is true if the queue was not empty, so that even a free slot may be refused.
	othersWait bool
	// cools is true if a lock delay follows the end of the grant.
	cools bool
	// reclaims is true if the grant replaces an older grant of the same holder.
	reclaims bool
	// after is the next lower token that was granted for the lease or its slots. No valid
	// linearization has grants out of token order, so this field lets the search reject such orders
	// early. Otherwise it would not finish, because a hundred concurrent calls have too many orders.
	after uint64
	// kept is true if another response shows that the grant was live until a client ended it, so
	// the grant cannot have expired. Like after, this field only prunes the search.
	kept bool
	// unknown is true if the act may concern a grant that no acquire returned, because the outcome
	// of the acquire is unknown.
	unknown bool
}

type actKind string

const (
	grants    actKind = "grants"     // the token is granted to the holder
	uses      actKind = "uses"       // the token is live
	ends      actKind = "ends"       // the token was live, and its grant ends
	reopens   actKind = "reopens"    // the lock delay ends
	over      actKind = "over"       // the token is not live
	notHolder actKind = "not holder" // the token is live, but belongs to another holder
	held      actKind = "held"       // the lease is held
	cooling   actKind = "cooling"    // the lock delay is in effect
	notFree   actKind = "occupied"   // the lease is held or cooling
	sees      actKind = "sees"       // the lease has exactly this state, token and holder
)

// claim describes in words what the act says about the lease.
func (a act) claim() string {
	switch a.kind {
	case grants:
		if a.generation != 0 && a.slot != 0 {
			return fmt.Sprintf("slot %d is granted to %s with token %d and generation %d", a.slot, a.holder, a.token, a.generation)
		}
		return fmt.Sprintf("token %d is granted to %s", a.token, a.holder)
	case uses:
		return fmt.Sprintf("token %d is live", a.token)
	case ends:
		return fmt.Sprintf("token %d was live until then", a.token)
	case reopens:
		return "its lock delay has ended"
	case over:
		return fmt.Sprintf("token %d has ended", a.token)
	case notHolder:
		return fmt.Sprintf("token %d is live but does not belong to %s", a.token, a.holder)
	case held:
		return "somebody holds it"
	case cooling:
		return "its lock delay is in effect"
	case notFree:
		return "it is not free"
	}
	return "it is " + leaseState{phase: a.state, token: a.token, holder: a.holder}.String() // sees
}

// leaseState is the state of one lease in the model.
type leaseState struct {
	phase  lease.State
	token  uint64 // token of the live grant
	holder string
	last   uint64 // the highest token that was granted
	kept   bool   // copied from the act that made the live grant
}

// exact is the step function of the model for a history with a log, in which the end of every grant
// is known. It reports whether act a is possible in state w, and returns the next state.
func (w leaseState) exact(a act) (bool, leaseState) {
	live := w.phase == lease.Held && w.token == a.token
	switch a.kind {
	case grants:
		free := w.phase == lease.Free || a.reclaims && w.phase == lease.Held && w.holder == a.holder
		return free && a.token > w.last, leaseState{lease.Held, a.token, a.holder, a.token, false}
	case uses:
		return live, w
	case ends:
		next := leaseState{phase: lease.Free, last: w.last}
		if a.cools {
			next.phase = lease.Cooling
		}
		return live, next
	case reopens:
		return w.phase == lease.Cooling, leaseState{phase: lease.Free, last: w.last}
	case over:
		return !live, w
	case notHolder:
		return live && w.holder != a.holder, w
	case held:
		return w.phase == lease.Held, w
	case cooling:
		return w.phase == lease.Cooling, w
	case notFree:
		return w.phase != lease.Free, w
	case sees:
		return w.phase == a.state && (a.state != lease.Held || live && w.holder == a.holder), w
	}
	return false, w
}

// blackBox is the step function of the model for a history without a log, in which a grant may
// expire unobserved at any moment. Here "held" means that the grant is not yet known to have ended,
// and the grant ends when a response says so. "Free" stands for both free and cooling. The model
// does not check the time of an expiry; P8 and P9 do that.
func (w leaseState) blackBox(a act) (bool, leaseState) {
	live := w.phase == lease.Held && w.token == a.token
	gone := leaseState{phase: lease.Free, last: w.last}
	if a.unknown && a.token > w.last && a.kind != over { // this act reveals a grant that was unknown so far
		live, w = true, leaseState{lease.Held, a.token, a.holder, a.token, false}
		gone.last = a.token
	}
	switch a.kind {
	case grants:
		return a.token > w.last && !w.kept || live, leaseState{lease.Held, a.token, a.holder, max(a.token, w.last), a.kept}
	case uses:
		return live, w
	case ends:
		return live, gone
	case over:
		if live {
			return !w.kept, gone
		}
		return true, w
	case notHolder:
		return live && (w.holder != a.holder || a.unknown), w
	case held:
		return w.phase == lease.Held || a.unknown, w
	case cooling:
		return !w.kept, gone
	case sees:
		if a.state != lease.Held {
			return !w.kept, gone
		}
		return live && w.holder == a.holder, w
	}
	return false, w
}

// model returns the Porcupine model for a step function.
func model(step func(family, act) (bool, family)) porcupine.Model {
	return porcupine.Model{
		Init:  func() any { return family{leases: []leaseState{{phase: lease.Free}}} },
		Equal: func(a, b any) bool { return a.(family).equal(b.(family)) },
		Step:  func(state, input, _ any) (bool, any) { return step(state.(family), input.(act)) },
		DescribeOperation: func(input, _ any) string {
			a := input.(act)
			s := string(a.kind)
			if a.state != "" {
				s += " " + string(a.state)
			}
			if a.slot != 0 {
				s += fmt.Sprintf(" slot %d", a.slot)
			}
			if a.token != 0 {
				s += fmt.Sprintf(" token %d", a.token)
			}
			return s + " " + a.holder
		},
		DescribeState: func(state any) string { return state.(family).String() },
	}
}

func (w leaseState) String() string {
	if w.phase != lease.Held {
		return string(w.phase)
	}
	return fmt.Sprintf("held by %s under token %d", w.holder, w.token)
}
