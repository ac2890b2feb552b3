package expiry

import (
	"time"

	"leasehold/lease"
)

// A waiting acquire request has two parts: a waiter in the lease's queue, which is replicated, and
// one or more connections from the client, which only the leader knows. A wait links the two parts
// during one leadership. Its state changes as log entries are applied:
//
//	─▶ proposed ──▶ queued ─── client stops waiting: Abandon ────▶ finished
//	      │           │                                               ▲
//	      └───────────┴───────────────── granted ─────────────────────┘
//
// The keeper proposes an Abandon, which removes the waiter from the queue, in three cases:
//
//   - The wait time of the request has passed.
//   - The client has closed its last connection.
//   - The request has had no connection for WaitGrace. This happens if the request was queued under
//     an earlier leader, or if the client received an error, such as outcome_unknown, and did not
//     retry.
//
// An Abandon gives up a queue position, never a grant. A waiter may be granted the lease just as
// its client disconnects. The client may still learn of that grant through a proxy, a read or an
// event, so the leader must assume that the grant is in use. Such a grant lasts until its TTL has
// passed, like the grant of a crashed holder.
//
// Races and their outcomes:
//
//   - The request is granted while the Abandon is in flight. The table refuses the Abandon, and any
//     remaining connection receives the grant.
//   - The client reconnects while an Abandon is in flight. Connect waits for the outcome of the
//     Abandon, and the request then queues again. If Connect did not wait, the new Acquire could
//     enter the log before the Abandon. The table would treat that Acquire as a retry and keep the
//     old queue position, which the Abandon would then remove. To prevent the same order of
//     entries, the keeper proposes no Abandon while an Acquire of the request is in flight.
//   - The client reconnects after the grant. The keeper has forgotten the request, but the table
//     recognizes the request ID and returns the same grant again.
//   - A request has two connections, one of which may be half-open. Both connections receive the
//     outcome, and the request stays queued until both wait times have passed.
//   - The node loses its leadership. The waiter stays in the queue, and the client retries at the
//     next leader with the same request ID.

// WaitGrace is how long a request without a connection keeps its queue position, so that its client
// can reconnect.
const WaitGrace = 5 * time.Second

// requestKey identifies an acquire request across retries, by lease name, holder and request ID.
type requestKey struct{ name, holder, id string }

// wait is the keeper's record of an acquire request that is queued or may have to queue. The
// keeper's mutex guards it.
type wait struct {
	request requestKey
	state   state
	place   uint64  // lease.Waiter.Place, set once the request is queued; an Abandon names it
	conns   []*Conn // open connections of the client

	acquiresInFlight int

	// deadline is the time at which to propose an Abandon, unless the request has finished by then.
	deadline deadline

	// done is closed when the request has been granted or abandoned. From then on, result holds the
	// result of the entry that finished the request, and can be read without the mutex.
	done   chan struct{}
	result lease.Result
}

// state is the progress of a request, according to the entries that this leader has applied.
type state string

const (
	proposed state = "proposed" // the Acquire has not been applied yet
	queued   state = "queued"   // the request has a queue position
	finished state = "finished" // the request was granted or abandoned
)

func (k *Keeper) newWaitLocked(r requestKey) *wait {
	w := &wait{request: r, state: proposed, done: make(chan struct{})}
	w.deadline = deadline{wait: w, heapIndex: notWatched}
	k.waits[r] = w
	return w
}

// abandonCommand returns the Abandon for this request. The reason is always WaitOver, even if the
// client has disconnected. The other reasons exist only for old logs, and are unsafe: they release
// a grant that the waiter received while the Abandon was in flight. See [lease.Abandon].
func (w *wait) abandonCommand() lease.Command {
	r := w.request
	return lease.Abandon{Name: r.name, Holder: r.holder, RequestID: r.id, Place: w.place, Reason: lease.WaitOver}
}

// awaitReconnectLocked tracks a waiter that has no connection. The waiter is abandoned unless its
// client reconnects within WaitGrace.
func (k *Keeper) awaitReconnectLocked(waiter *lease.Waiter, now time.Duration) {
	w := k.newWaitLocked(requestKey{waiter.Name, waiter.Holder, waiter.RequestID})
	w.state, w.place = queued, waiter.Place
	w.deadline.at = now + WaitGrace
	k.scheduleLocked(w)
}

// observeWaitsLocked updates the waits of the requests that an entry has queued, granted or
// abandoned.
func (k *Keeper) observeWaitsLocked(r lease.Result, now time.Duration) {
	for _, ev := range r.Events {
		switch ev.Kind {
		case lease.KindQueued, lease.KindGranted, lease.KindAbandoned:
		default: // skip the map lookup: most events are renewals, and Observe must be fast
			continue
		}
		name, _ := lease.SplitSlot(ev.Name)
		w := k.waits[requestKey{name, ev.Holder, ev.RequestID}]
		switch {
		case w == nil && ev.Kind == lease.KindQueued:
			k.awaitReconnectLocked(r.Waiter, now)
			continue
		case w == nil:
			continue
		case ev.Kind == lease.KindQueued:
			w.state, w.place = queued, ev.Place
		default: // granted or abandoned
			w.state, w.result = finished, r.For(ev.Name)
			close(w.done)
		}
		k.scheduleLocked(w)
	}
}

// scheduleLocked starts or stops watching the deadline of a request, depending on the request's
// state. It forgets a request that has finished, or that was never queued and has no connection or
// proposal left.
func (k *Keeper) scheduleLocked(w *wait) {
	inFlight := w.acquiresInFlight > 0 || w.deadline.attempt != nil
	switch {
	case w.state == finished, w.state == proposed && len(w.conns) == 0 && !inFlight:
		k.unwatchLocked(&w.deadline)
		if k.waits[w.request] == w {
			delete(k.waits, w.request)
		}
	case inFlight, w.state == proposed:
		k.unwatchLocked(&w.deadline) // abandon only a queued request with no entry in flight
	default:
		k.watchLocked(&w.deadline)
	}
}

// abandonDoneLocked handles the outcome of an Abandon. Once the Abandon has been applied, the
// request has finished: even if the table refused the Abandon, no queue position is left to give
// up.
func (k *Keeper) abandonDoneLocked(w *wait, applied bool) {
	if applied {
		w.state = finished
	}
	k.scheduleLocked(w)
}
