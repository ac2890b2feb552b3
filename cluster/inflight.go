package cluster

import (
	"context"
	"sync"
	"sync/atomic"
)

// inFlight counts proposals whose outcome is not known yet. After stop it admits no more.
type inFlight struct {
	pauses atomic.Int32 // that have not been resumed

	mu      sync.Mutex // guards what follows
	count   int
	stopped bool
	none    chan struct{} // made by wait; closed when the count is 0
}

// enter reports whether one more is admitted. The caller then calls leave at its end.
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
	if f.count--; f.count == 0 && f.none != nil {
		close(f.none)
		f.none = nil
	}
}

// pause makes isPaused true until resume is called. Proposals of commands are refused meanwhile.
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

// wait returns when none is left. Call stop before.
func (f *inFlight) wait(ctx context.Context) error {
	f.mu.Lock()
	if f.count == 0 {
		f.mu.Unlock()
		return nil
	}
	if f.none == nil {
		f.none = make(chan struct{})
	}
	none := f.none
	f.mu.Unlock()
	select {
	case <-none:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
