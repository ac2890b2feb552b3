package expiry

import (
	"time"

	"leasehold/lease"
)

// A waiting request is two things: a waiter in the replicated queue, and one or more connections
// from its client to the leader. A wait joins the two during one leadership. Its state follows
// the entries that are applied:
//
//	─▶ proposed ──▶ queued ──── nobody waits any more: Abandon ────▶ over
//	      │           │                                               ▲
//	      └───────────┴───────────────── granted ─────────────────────┘
//
// Nobody waits any more if the wait time has passed, if the client has closed the last connection,
// or if the request is from before this leadership and no connection has come for it within
// WaitGrace.
//
// A wait gives up a position in the queue, never a grant. The leader cannot know whether a client
// has learned of its grant, because proxies, reads and events report grants too. A grant whose
// client is gone therefore lasts until its TTL has passed, like the grant of a crashed holder.
//
// Races, and who wins:
//
//   - The request is granted while the Abandon is in flight. The table refuses the Abandon, and
//     any remaining connection receives the grant.
//   - The client returns while an Abandon is in flight. Connect waits for the outcome, and the
//     request starts afresh. If it joined immediately, it would lose the position that it has
//     just asked for. For the same reason a request is not abandoned while one of its Acquire
//     entries is in flight.
//   - The client returns after the grant. The keeper has forgotten the request, and the table
//     replays the grant.
//   - A request has two connections, of which one may be half-open. Both receive the outcome, and
//     the request waits until the later of their deadlines.
//   - Leadership is lost. The position stays in the queue, and the client retries at the next
//     leader with the same request ID.

// WaitGrace is how long a place is kept for a client that may come back.
const WaitGrace = 5 * time.Second

type requestKey struct{ name, holder, id string }

// wait is one request that waits, or is about to. The lock of the keeper guards it.
type wait struct {
	request  requestKey
	state    state
	place    uint64 // once it is queued; what an Abandon names
	conns    []*Conn
	acquires int // entries in flight

	// deadline is when to propose an Abandon, unless the request is over.
	deadline deadline

	// done is closed when the request was granted or abandoned. From then on result is that
	// of the entry which did so, and can be read without the lock.
	done   chan struct{}
	result lease.Result
}

// state is how far a request has come, by the entries that this leader has seen.
type state string

const (
	proposed state = "proposed" // its Acquire has not been applied yet
	queued   state = "queued"   // it has a place in the queue
	over     state = "over"     // it was granted or abandoned
)

func (k *Keeper) newWaitLocked(r requestKey) *wait {
	w := &wait{request: r, state: proposed, done: make(chan struct{})}
	w.deadline = deadline{wait: w, heapIndex: notWatched}
	k.waits[r] = w
	return w
}

// abandonCommand always gives the reason WaitOver, even if the client has disconnected. With any
// other reason the table of every version would end a grant that was made in the meantime.
func (w *wait) abandonCommand() lease.Command {
	r := w.request
	return lease.Abandon{Name: r.name, Holder: r.holder, RequestID: r.id, Place: w.place, Reason: lease.WaitOver}
}

// awaitReturnLocked abandons a waiter without a connection unless its client comes back within
// WaitGrace.
func (k *Keeper) awaitReturnLocked(waiter *lease.Waiter, now time.Duration) {
	w := k.newWaitLocked(requestKey{waiter.Name, waiter.Holder, waiter.RequestID})
	w.state, w.place = queued, waiter.Place
	w.deadline.at = now + WaitGrace
	k.scheduleLocked(w)
}

// observeWaitsLocked updates the requests that an entry was about.
func (k *Keeper) observeWaitsLocked(r lease.Result, now time.Duration) {
	for _, ev := range r.Events {
		switch ev.Kind {
		case lease.KindQueued, lease.KindGranted, lease.KindAbandoned:
		default: // most entries are renewals, and this is Raft's FSM goroutine
			continue
		}
		w := k.waits[requestKey{ev.Name, ev.Holder, ev.RequestID}]
		switch {
		case w == nil && ev.Kind == lease.KindQueued:
			k.awaitReturnLocked(r.Waiter, now)
			continue
		case w == nil:
			continue
		case ev.Kind == lease.KindQueued:
			w.state, w.place = queued, ev.Place
		default: // granted or abandoned
			w.state, w.result = over, r
			close(w.done)
		}
		k.scheduleLocked(w)
	}
}

// scheduleLocked begins or ends to watch the deadline of a request, by the state of the request.
// It forgets a request that is over.
func (k *Keeper) scheduleLocked(w *wait) {
	inFlight := w.acquires > 0 || w.deadline.attempt != nil
	switch {
	case w.state == over, w.state == proposed && len(w.conns) == 0 && !inFlight:
		k.unwatchLocked(&w.deadline)
		if k.waits[w.request] == w {
			delete(k.waits, w.request)
		}
	case inFlight, w.state == proposed:
		k.unwatchLocked(&w.deadline) // the outcome of an entry comes first
	default:
		k.watchLocked(&w.deadline)
	}
}

// abandonDoneLocked is called when the outcome of an Abandon is known. Once it is applied there is
// nothing left to abandon, even if the table refused it.
func (k *Keeper) abandonDoneLocked(w *wait, applied bool) {
	if applied {
		w.state = over
	}
	k.scheduleLocked(w)
}
