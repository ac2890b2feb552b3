package main

import (
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// worker simulates one process, such as a Kubernetes pod. All workers are really goroutines of this
// program, so a pause of a whole process (from garbage collection or a lack of CPU, for example)
// must be simulated. Every action of a worker passes through pauseAt or a stoppable transport, and
// blocks there while the worker is paused.
type worker struct {
	id     int
	name   string
	pauses pauses
	steps  atomic.Int64 // number of batches that the worker has begun
	log    func(format string, args ...any)

	process sync.RWMutex // write-locked while the worker is paused
}

func newWorker(id int, p pauses, log func(string, ...any)) *worker {
	return &worker{id: id, name: fmt.Sprintf("worker-%d", id), pauses: p, log: log}
}

// nextStep begins the worker's next batch, and returns the pause to inject during that batch.
func (w *worker) nextStep() pause {
	return w.pauses.of(w.id, int(w.steps.Add(1)-1))
}

// errCrashed reports a simulated crash. The caller must not clean up, because a crashed process
// could not do so either.
var errCrashed = errors.New("the worker has crashed")

// pauseAt pauses or crashes the whole worker if p is scheduled for this place. Otherwise it only
// waits while another goroutine of the worker has paused it.
func (w *worker) pauseAt(here place, p pause, batch int64) error {
	switch {
	case p.place != here:
		w.waitWhileStopped()
		return nil
	case p.crash:
		w.log("%s crashes at batch %d, %v", w.name, batch, here)
		return errCrashed
	}
	w.log("%s pauses for %v at batch %d, %v", w.name, p.length.Round(time.Millisecond), batch, here)
	w.process.Lock()
	defer w.process.Unlock()
	time.Sleep(p.length)
	return nil
}

func (w *worker) waitWhileStopped() {
	w.process.RLock()
	defer w.process.RUnlock()
}

// stopped reports whether the worker is paused. The timer of a paused worker does not fire.
func (w *worker) stopped() bool {
	if !w.process.TryRLock() {
		return true
	}
	w.process.RUnlock()
	return false
}

// stoppable is an HTTP transport that blocks while its worker is paused. A paused process sends no
// requests, so in particular it does not renew its lease.
type stoppable struct {
	*worker
	next http.RoundTripper
}

func (s stoppable) RoundTrip(r *http.Request) (*http.Response, error) {
	s.waitWhileStopped()
	return s.next.RoundTrip(r)
}

func (p place) String() string {
	return [...]string{"nowhere", "before the push", "while waiting for the API", "between push and mark", "after the mark"}[p]
}
