package disk

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	// checkInterval is how often a node checks its disk.
	checkInterval = time.Second
	// WriteTimeout is how long a write may take before the disk counts as hung.
	WriteTimeout = 10 * time.Second
)

// ErrHung reports that a write has taken so long that the disk is considered unusable.
var ErrHung = fmt.Errorf("the disk hangs: a write has not finished within %v; this node stops so that another node can lead", WriteTimeout)

// WatchFiles blocks until the files of the disk have been deleted or replaced, and then returns an
// error. It returns nil when ctx ends, or immediately if [Stores.Missing] is nil.
//
// Writes to a deleted file succeed, but the data is lost when the process exits, even though the
// node has acknowledged it. Checking once a second limits how much data can be lost this way.
func (g *Guarded) WatchFiles(ctx context.Context) error {
	if g.Missing == nil {
		return nil
	}
	return watch(ctx, g.Missing)
}

// WatchWrites blocks until a write hangs, and then returns [ErrHung]. It returns nil when ctx ends.
//
// A leader commits nothing while a write hangs, but it sends heartbeats from other goroutines,
// so the followers would keep following a leader that cannot write. The node must therefore stop.
func (g *Guarded) WatchWrites(ctx context.Context) error { return watch(ctx, g.writes.check) }

// Hung returns [ErrHung] while a write hangs.
func (g *Guarded) Hung() error { return g.writes.hung() }

func watch(ctx context.Context, check func() error) error {
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		if err := check(); err != nil {
			return err
		}
	}
}

// writeTracker tracks the writes that are in progress, in order to detect a write that hangs.
type writeTracker struct {
	written func(took time.Duration) // called after each write; may be nil

	mu     sync.Mutex // guards the fields below
	lastID int
	checks map[int]int // number of checks that each write has been in progress for, by write ID
}

// do runs a write and tracks it while it is in progress.
func (w *writeTracker) do(write func() error) error {
	w.mu.Lock()
	w.lastID++
	id := w.lastID
	if w.checks == nil {
		w.checks = make(map[int]int)
	}
	w.checks[id] = 0
	w.mu.Unlock()
	began := time.Now()
	defer func() {
		if w.written != nil {
			w.written(time.Since(began))
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.checks, id)
	}()
	return write()
}

// check is called every checkInterval, and returns ErrHung if a write hangs. It counts its own
// calls instead of reading a clock: after a pause of the whole process, a clock would suggest a
// slow write even though the disk is healthy.
func (w *writeTracker) check() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id := range w.checks {
		w.checks[id]++
	}
	return w.hungLocked()
}

func (w *writeTracker) hung() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hungLocked()
}

func (w *writeTracker) hungLocked() error {
	for _, checks := range w.checks {
		if checks >= int(WriteTimeout/checkInterval) {
			return ErrHung
		}
	}
	return nil
}
