package expiry

import (
	"container/heap"
	"math"
	"time"

	"leasehold/lease"
)

// deadline is the time at which the keeper proposes to end a grant, to end a lock delay, or to
// remove a waiter from its queue. The keeper's mutex guards all fields.
type deadline struct {
	at time.Duration // lease time at which the deadline is due
	// key is the heap's sort key, a lease time. A renewal postpones the deadline without updating
	// key, because reordering the heap would be more expensive. So key may be earlier than the real
	// deadline, but never later. When an outdated key is reached, popDueLocked corrects it.
	key       time.Duration
	heapIndex int           // position in the heap, or notWatched
	attempt   *attempt      // the proposal in flight, or nil
	notBefore time.Duration // lease time before which Run does not propose the command

	wait *wait // the request that this deadline belongs to; nil if it belongs to a lease

	// The remaining fields are used only if the deadline belongs to a lease.
	name       string      // name of the lease
	state      lease.State // state of the lease, which determines the command
	token      uint64      // fencing token of the grant; see tokenOf
	startIndex uint64      // index of the log entry that started the timer

	renewalsInFlight int
	heldBack         bool // the deadline is due, but waits for a renewal in flight
}

// notWatched is the heapIndex of a deadline that is not in the heap.
const notWatched = -1

// command returns the command to propose when the deadline has passed. An Expire names the grant,
// its latest renewal and the leader's term. The table refuses the Expire if the grant has ended or
// been renewed again, or if the Expire was appended in a later term.
func (d *deadline) command(term uint64) lease.Command {
	switch {
	case d.wait != nil:
		return d.wait.abandonCommand()
	case d.state == lease.Cooling:
		return lease.Reopen{Name: d.name, Token: d.token}
	case d.state == lease.Shared:
		return lease.Admit{Name: d.name}
	}
	return lease.Expire{Name: d.name, Token: d.token, Renewal: d.startIndex, Term: term}
}

// addTime returns now + d, or the maximum duration if the sum would overflow.
func addTime(now, d time.Duration) time.Duration { return now + min(d, math.MaxInt64-now) }

// watchLocked adds d to the heap, or updates its key if d is now due earlier. It wakes Run if d is
// the earliest deadline.
func (k *Keeper) watchLocked(d *deadline) {
	at := max(d.at, d.notBefore)
	switch {
	case d.heapIndex == notWatched:
		d.key = at
		heap.Push(&k.deadlines, d)
	case at < d.key: // for example, a renewal has shortened the TTL
		d.key = at
		heap.Fix(&k.deadlines, d.heapIndex)
	}
	if d.heapIndex == 0 {
		k.wake()
	}
}

// unwatchLocked removes d from the heap, if it is there.
func (k *Keeper) unwatchLocked(d *deadline) {
	if d.heapIndex != notWatched {
		heap.Remove(&k.deadlines, d.heapIndex)
	}
}

// deadlineHeap is a min-heap of deadlines, ordered by key. It implements [heap.Interface].
type deadlineHeap []*deadline

func (h deadlineHeap) Len() int           { return len(h) }
func (h deadlineHeap) Less(i, j int) bool { return h[i].key < h[j].key }
func (h deadlineHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex, h[j].heapIndex = i, j
}

func (h *deadlineHeap) Push(x any) {
	d := x.(*deadline)
	d.heapIndex = len(*h)
	*h = append(*h, d)
}

func (h *deadlineHeap) Pop() any {
	last := len(*h) - 1
	d := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	d.heapIndex = notWatched
	return d
}
