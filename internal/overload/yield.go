package overload

import "runtime"

// Yielder gives goroutines a lower priority, which Go's scheduler does not offer. It is for requests
// that are cheap, but may arrive by the thousand. Refusing them would cost about as much as serving
// them, and if all of them were ready to run, Raft's heartbeats would wait behind them.
type Yielder chan struct{}

// NewYielder returns a Yielder with nobody waiting.
func NewYielder() Yielder { return make(Yielder, 1) }

// Yield lets the goroutines that are ready to run go first. Callers yield one at a time, in order of
// arrival, so the others wait outside the scheduler's queue. On an idle node, Yield returns immediately.
func (y Yielder) Yield() {
	y <- struct{}{}
	runtime.Gosched()
	<-y
}
