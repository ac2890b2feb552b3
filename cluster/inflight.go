package cluster

import (
	"context"
	"sync"
	"sync/atomic"
)

// inFlight counts the proposals and membership changes that have not ended yet, so that a node can
// wait for them before it stops.
type inFlight struct {
	pauses atomic.Int32 // number of active pauses

	mu      sync.Mutex // guards the fields below
	count   int
	stopped bool
	idle    chan struct{} // created by wait; closed when count reaches 0
}

// enter counts one more operation, and returns false if stop has been called. After a successful
// enter, the caller must call leave when the operation ends.
func (f *inFlight) enter() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped {
		return false
	}
	f.count++
	return true
}

func (f *inFlight) leave() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.count--; f.count == 0 && f.idle != nil {
		close(f.idle)
		f.idle = nil
	}
}

// pause makes the proposer refuse commands, but not barriers, until resume is called. A leadership
// transfer uses it so that the log stops growing.
func (f *inFlight) pause() (resume func()) {
	f.pauses.Add(1)
	return func() { f.pauses.Add(-1) }
}

func (f *inFlight) isPaused() bool { return f.pauses.Load() > 0 }

func (f *inFlight) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = true
}

func (f *inFlight) isStopped() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stopped
}

// wait blocks until all operations have ended. Call stop first.
func (f *inFlight) wait(ctx context.Context) error {
	f.mu.Lock()
	if f.count == 0 {
		f.mu.Unlock()
		return nil
	}
	if f.idle == nil {
		f.idle = make(chan struct{})
	}
	idle := f.idle
	f.mu.Unlock()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
