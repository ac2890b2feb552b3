package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// worker is one client of a benchmark. It has its own lease, unless the workload shares one lease.
// One goroutine owns the worker; while it runs, other goroutines read only done and failed.
type worker struct {
	run          *run
	name, holder string

	program  *client.API // sends the requests; if nil, conn is used
	conn     *conn       // nil until the next request connects
	address  string      // address to which conn is connected
	token    uint64      // token of the current grant, or 0
	acquires int         // counter for request IDs
	// maybeGranted is true if an acquire may have been granted although no response said so. The
	// next acquire then reuses the request ID, which may be queued or granted.
	maybeGranted bool

	done, failed atomic.Uint64 // completed operations and failed attempts, for the progress line

	completed  uint64 // operations that ended in the measured period
	unfinished uint64
	latencies  latencies         // latencies of operations that began in the measured period
	errors     map[string]uint64 // failed attempts in the measured period, by error code
	requests   uint64            // requests sent in the measured period
	turns      []turn            // this worker's grants of the shared lease
}

// loop performs operations until the benchmark ends. It returns an error if ctx ends, or after a
// failure that a retry cannot fix.
func (w *worker) loop(ctx context.Context) error {
	defer w.leave()
	for {
		start := time.Now()
		if !start.Before(w.run.end) || ctx.Err() != nil {
			return ctxErr(ctx)
		}
		ok, err := w.operation(ctx)
		if err != nil {
			return err
		}
		end := time.Now()
		counts := !start.Before(w.run.begin)
		if !ok {
			if counts {
				w.unfinished++
			}
			continue
		}
		w.done.Add(1)
		if counts {
			// Include an operation that ended after the measured period. Leaving out the slow
			// operations at the end would make the latencies look too good.
			w.latencies.add(end.Sub(start))
		}
		if !end.Before(w.run.begin) && end.Before(w.run.end) {
			w.completed++
		}
	}
}

// operation performs one operation and retries until it succeeds. It returns false if the benchmark
// ends first.
func (w *worker) operation(ctx context.Context) (bool, error) {
	for {
		err := w.attempt(ctx)
		if err == nil {
			return true, nil
		}
		if err := w.afterFailure(ctx, err); err != nil {
			return false, err
		}
		if !time.Now().Before(w.run.end) || ctx.Err() != nil {
			return false, nil
		}
	}
}

func (w *worker) attempt(ctx context.Context) error {
	if w.run.config.shared() {
		return w.takeTurn(ctx)
	}
	if w.token == 0 {
		if err := w.acquire(ctx, 0); err != nil {
			return err
		}
	}
	if w.run.config.Work == WorkRenew {
		_, err := w.call(ctx, wire.RenewRequest{Name: w.name, Holder: w.holder, Token: w.token})
		return err
	}
	return w.release(ctx)
}

// acquire sends an acquire that may wait for the given time, and stores the token of the grant.
func (w *worker) acquire(ctx context.Context, wait time.Duration) error {
	if !w.maybeGranted {
		w.acquires++
	}
	a := wire.AcquireRequest{
		Name: w.name, Holder: w.holder, RequestID: fmt.Sprintf("%s-%d", w.holder, w.acquires),
		TTLMillis: w.run.config.TTL.Milliseconds(), WaitMillis: wait.Milliseconds(),
	}
	w.maybeGranted = true
	token, err := w.call(ctx, a)
	if err != nil {
		return err
	}
	w.token, w.maybeGranted = token, false
	return nil
}

func (w *worker) release(ctx context.Context) error {
	if _, err := w.call(ctx, wire.ReleaseRequest{Name: w.name, Holder: w.holder, Token: w.token}); err != nil {
		return err
	}
	w.token, w.maybeGranted = 0, false
	return nil
}

// afterFailure prepares the worker for a retry. It returns an error if the worker should not retry.
func (w *worker) afterFailure(ctx context.Context, err error) error {
	var failed *attemptError
	if !errors.As(err, &failed) {
		return err
	}
	if w.run.config.Work == WorkPoll && failed.code == "held" {
		return w.pause(ctx, failed.retryAfter)
	}
	w.count(failed.code)
	switch failed.status {
	case http.StatusConflict, http.StatusGone:
		w.token, w.maybeGranted = 0, false // the grant has ended, or the request was refused
		return nil
	case 0, http.StatusTemporaryRedirect, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		w.disconnect()
		w.maybeGranted = true
		if err := w.run.findLeader(ctx, w.address); err != nil && ctx.Err() == nil && time.Now().Before(w.run.end) {
			return err
		}
		return nil
	}
	return err // a retry would fail in the same way
}

func (w *worker) count(code string) {
	w.failed.Add(1)
	if now := time.Now(); !now.Before(w.run.begin) && now.Before(w.run.end) {
		w.errors[code]++
	}
}

func (w *worker) disconnect() {
	if w.conn != nil {
		w.conn.Close()
		w.conn = nil
	}
}

// leave releases the worker's lease and disconnects. If the release would need a new connection and
// no other worker waits for the lease, leave lets the lease expire instead.
func (w *worker) leave() {
	if w.token != 0 && (w.conn != nil || w.program != nil || w.run.config.shared()) {
		_ = w.release(context.Background())
	}
	w.disconnect()
}
