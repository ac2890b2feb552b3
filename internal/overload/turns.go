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
	// shortLine is the number of waiting goroutines per core below which new work is always admitted.
	// A few goroutines wait long only if the whole machine has stalled.
	shortLine = 16
	// minTurn is the least that a turn is assumed to take, because the next turns may be longer than
	// the latest.
	minTurn = 200 * time.Microsecond
)

// Turns is a queue for the processor. Goroutines have no priorities, so a renewal or a heartbeat
// would wait behind every goroutine that is ready to run. Expensive work therefore takes turns, in
// order of arrival, and leaves one core free. On a single core, it runs one goroutine at a time.
type Turns struct {
	gate    Gate
	running chan struct{} // semaphore with one element for each turn in progress
	waiting atomic.Int64  // number of goroutines that wait for a turn, or are expected to
	typical atomic.Int64  // moving average of the length of a turn, as a time.Duration
}

// NewTurns returns an empty queue.
func NewTurns() *Turns {
	cores := max(runtime.GOMAXPROCS(0)-1, 1)
	return &Turns{gate: Gate{BurstWait: turnBurstWait}, running: make(chan struct{}, cores)}
}

// Admits reports whether to accept new work. Admitted work may take any number of turns.
func (t *Turns) Admits() bool {
	ahead := t.waiting.Load() / int64(cap(t.running))
	turn := max(time.Duration(t.typical.Load()), minTurn)
	return ahead < shortLine || t.gate.Admits(time.Duration(ahead)*turn)
}

// Expect counts admitted work as waiting until arrived is called. Without it, a crowd that must do
// something else first would be admitted as a whole, because the line would still be empty.
func (t *Turns) Expect() (arrived func()) {
	t.waiting.Add(1)
	return func() { t.waiting.Add(-1) }
}

// Take waits for a turn. The turn lasts until end is first called, or until the limit has passed, so
// that a goroutine that blocks does not hold up the others.
func (t *Turns) Take(limit time.Duration) (end func()) {
	t.waiting.Add(1)
	t.running <- struct{}{}
	t.waiting.Add(-1)

	began := time.Now()
	release := sync.OnceFunc(func() {
		took := min(time.Since(began), limit)
		t.typical.Add((int64(took) - t.typical.Load()) / 16)
		<-t.running
	})
	timer := time.AfterFunc(limit, release)
	return func() {
		timer.Stop()
		release()
	}
}
