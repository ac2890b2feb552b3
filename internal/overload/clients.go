package overload

import (
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// maxArrivalWait is the wait after which a new connection is closed when its turn comes. By then,
	// leasehold's clients have given up on the request or have repeated it, so serving it would only
	// delay newer requests.
	maxArrivalWait = 3 * time.Second
	// maxStep is the most that one step of the queue counts toward maxArrivalWait. A queue that stands
	// still for longer probably belongs to a process that is paused, not overloaded.
	maxStep = time.Second
	// acceptBatch is how many connections are accepted in a row. It is more than 1, because the
	// connections of other nodes wait in the same queue of the operating system.
	acceptBatch = 8
)

// Clients makes the connections of all clients, including holders, give way to Raft while the node is
// unsettled (see [Elections]). Otherwise its methods return immediately.
//
//	new connection ──▶ arrivals ──one at a time──▶ yielder ──▶ HTTP server
//	                      │                           ▲
//	         closed after maxArrivalWait     data on an established connection
//
// No goroutine does I/O at the head of either queue. So the queues drain without a signal when the node
// settles or closes, and on a node with spare processor time they drain quickly.
type Clients struct {
	mustGiveWay func() bool
	yielder     Yielder
	arrivals    chan struct{} // semaphore for the one new connection that may wait at the yielder
	steppedAt   time.Time     // when a connection last acquired arrivals; guarded by that semaphore
	steps       atomic.Int64  // total duration of the queue's steps, each limited to maxStep
	accepted    int           // number of calls to PaceAccept
}

// NewClients returns Clients that give way while mustGiveWay reports true.
func NewClients(mustGiveWay func() bool) *Clients {
	return &Clients{mustGiveWay: mustGiveWay, yielder: NewYielder(), arrivals: make(chan struct{}, 1)}
}

// PaceAccept keeps the accept loop from filling the scheduler's queue with new goroutines. Only that loop
// may call it, once for each connection.
func (c *Clients) PaceAccept() {
	c.accepted++
	if c.accepted%acceptBatch == 0 && c.mustGiveWay() {
		runtime.Gosched()
	}
}

// Admit waits for the turn of a client's new connection. It reports false if the connection must be closed.
func (c *Clients) Admit() bool {
	if !c.mustGiveWay() {
		return true
	}
	arrived, stepsBefore := time.Now(), c.steps.Load()
	c.arrivals <- struct{}{}
	defer func() { <-c.arrivals }()

	waited := time.Since(arrived)
	step := min(time.Since(c.steppedAt), waited, maxStep) // Time with an empty queue does not count.
	c.steppedAt = time.Now()
	stepsSince := time.Duration(c.steps.Add(int64(step)) - stepsBefore)
	// The first of these steps began before the connection arrived, so their sum can exceed its wait.
	if min(stepsSince, waited) >= maxArrivalWait {
		return false
	}
	c.GiveWay()
	return true
}

// GiveWay lets other work run before the caller processes the data that it has read from a client.
func (c *Clients) GiveWay() {
	if c.mustGiveWay() {
		c.yielder.Yield()
	}
}
