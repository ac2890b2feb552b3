package sim

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
)

// recordingTB is a [testing.TB] that records failures instead of failing the test. The caller of
// [Run] can then inspect a failed simulation and shrink its schedule.
type recordingTB struct {
	testing.TB

	mu       sync.Mutex // guards the fields below
	failures []string
	cleanups []func()
}

func (q *recordingTB) Helper()                   {}
func (q *recordingTB) Log(...any)                {}
func (q *recordingTB) Logf(string, ...any)       {}
func (q *recordingTB) Error(args ...any)         { q.fail(fmt.Sprint(args...)) }
func (q *recordingTB) Errorf(f string, a ...any) { q.fail(fmt.Sprintf(f, a...)) }
func (q *recordingTB) Fail()                     { q.fail("failed") }
func (q *recordingTB) Fatal(args ...any)         { q.fail(fmt.Sprint(args...)); runtime.Goexit() }
func (q *recordingTB) Fatalf(f string, a ...any) { q.fail(fmt.Sprintf(f, a...)); runtime.Goexit() }
func (q *recordingTB) FailNow()                  { q.Fail(); runtime.Goexit() }

func (q *recordingTB) fail(why string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.failures = append(q.failures, why)
}

func (q *recordingTB) Failed() bool { return len(q.failed()) > 0 }

func (q *recordingTB) failed() []string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.failures
}

func (q *recordingTB) Cleanup(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.cleanups = append(q.cleanups, f)
}

// finish runs the cleanup functions in reverse order of registration.
func (q *recordingTB) finish() {
	q.mu.Lock()
	all := q.cleanups
	q.cleanups = nil
	q.mu.Unlock()
	for i := len(all) - 1; i >= 0; i-- {
		q.guard(all[i])
	}
}

// guard runs f in its own goroutine and waits for it, so that Fatal ends only f.
func (q *recordingTB) guard(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	<-done
}
