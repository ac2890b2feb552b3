package check

import (
	"fmt"

	"github.com/anishathalye/porcupine"

	"leasehold/lease"
)

// act is one thing that happened to a lease, or that somebody saw of it, in terms of the model.
type act struct {
	kind   actKind
	token  uint64
	holder string
	state  lease.State // sees
	// cools: the end is followed by a lock delay.
	cools bool
	// reclaims: the grant takes over from an older one of the same holder.
	reclaims bool
	// after is the token of the grant before, by the order of tokens. To grant in
	// another order leads nowhere, and a search that only finds that out at its end does
	// not come to one: a hundred calls at once have too many orders.
	after uint64
	// kept: by another answer this grant was live until a client ended it, so that
	// nothing else does. This, too, only spares the search what leads nowhere.
	kept bool
	// unknown: it may be about a grant that no answer has told of, made for a request
	// with an unknown outcome.
	unknown bool
}

type actKind string

const (
	grants    actKind = "grants"     // token to holder
	uses      actKind = "uses"       // token is live
	ends      actKind = "ends"       // token was live, and is not any more
	reopens   actKind = "reopens"    // the lock delay is over
	over      actKind = "over"       // token is not live
	notHolder actKind = "not holder" // token is live, and not holder's
	held      actKind = "held"       // somebody holds it
	cooling   actKind = "cooling"    // the lock delay runs
	notFree   actKind = "occupied"   // one or the other
	sees      actKind = "sees"       // exactly that
)

// claim is what the act says of the lease, in words.
func (a act) claim() string {
	switch a.kind {
	case grants:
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
	token  uint64 // of the live grant
	holder string
	last   uint64 // the highest token that was granted
	kept   bool   // as the act says
}

// exact is the model of a lease whose every end is known, since the log has it.
func (w leaseState) exact(a act) (bool, leaseState) {
	live := w.phase == lease.Held && w.token == a.token
	switch a.kind {
	case grants:
		free := w.phase == lease.Free || a.reclaims && w.phase == lease.Held && w.holder == a.holder
		return free && a.token > w.last && a.after <= w.last, leaseState{lease.Held, a.token, a.holder, a.token, false}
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

// blackBox is the model of a lease that may run out at any moment, since nobody
// tells. So "held" means: not yet known to be over, and a lease is found over when
// an answer says so. When it may run out is not its business, P8 and P9 are
// about that. "Free" stands for all that is not held.
func (w leaseState) blackBox(a act) (bool, leaseState) {
	live := w.phase == lease.Held && w.token == a.token
	gone := leaseState{phase: lease.Free, last: w.last}
	if a.unknown && a.token > w.last && a.kind != over { // here it shows itself
		live, w = true, leaseState{lease.Held, a.token, a.holder, a.token, false}
		gone.last = a.token
	}
	switch a.kind {
	case grants:
		return a.token > w.last && a.after <= w.last && !w.kept || live, leaseState{lease.Held, a.token, a.holder, max(a.token, w.last), a.kept}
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

// model for the search of a linear order.
func model(step func(leaseState, act) (bool, leaseState)) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return leaseState{phase: lease.Free} },
		Step: func(state, input, _ any) (bool, any) { return step(state.(leaseState), input.(act)) },
		DescribeOperation: func(input, _ any) string {
			a := input.(act)
			s := string(a.kind)
			if a.state != "" {
				s += " " + string(a.state)
			}
			if a.token != 0 {
				s += fmt.Sprintf(" token %d", a.token)
			}
			return s + " " + a.holder
		},
		DescribeState: func(state any) string { return state.(leaseState).String() },
	}
}

func (w leaseState) String() string {
	if w.phase != lease.Held {
		return string(w.phase)
	}
	return fmt.Sprintf("held by %s under token %d", w.holder, w.token)
}
