package overload

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// LongTurn is the limit for a turn that only computes.
	LongTurn = 50 * time.Millisecond
	// ShortTurn is the limit for a turn that writes to a client, which may have stopped reading.
	ShortTurn = time.Millisecond

	// turnBurstWait is short, because a large response needs many turns.
	turnBurstWait = 200 * time.Millisecond
	// shortLine is the number of waiting goroutines below which new work is always admitted. A few
	// goroutines wait long only if the whole machine has stalled.
	shortLine = 16
)

// Turns is a queue for the processor. Goroutines have no priorities, so a renewal or a heartbeat
// would wait behind every goroutine that is ready to run. Expensive work therefore takes turns, in
// order of arrival, and leaves one core free. On a single core, it runs one goroutine at a time.
type Turns struct {
	gate     Gate
	running  chan struct{} // semaphore with one element for each turn in progress
	waiting  atomic.Int64  // number of goroutines that wait for a turn
	lastWait atomic.Int64  // how long the latest turn was waited for, as a time.Duration
}

// NewTurns returns an empty queue.
func NewTurns() *Turns {
	cores := max(runtime.GOMAXPROCS(0)-1, 1)
	return &Turns{gate: Gate{BurstWait: turnBurstWait}, running: make(chan struct{}, cores)}
}

// Admits reports whether to accept new work. Admitted work may take any number of turns.
func (t *Turns) Admits() bool {
	return t.waiting.Load() < shortLine || t.gate.Admits(time.Duration(t.lastWait.Load()))
}

// Take waits for a turn. The turn lasts until end is first called, or until the limit has passed, so
// that a goroutine that blocks does not hold up the others.
func (t *Turns) Take(limit time.Duration) (end func()) {
	arrived := time.Now()
	t.waiting.Add(1)
	t.running <- struct{}{}
	t.waiting.Add(-1)
	t.lastWait.Store(int64(time.Since(arrived)))

	release := sync.OnceFunc(func() { <-t.running })
	timer := time.AfterFunc(limit, release)
	return func() {
		timer.Stop()
		release()
	}
}
