package client

import (
	"context"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

// maxConnWait is how long a request may neither be sent nor open a connection before it counts as blocked.
const maxConnWait = 100 * time.Millisecond

// connLimit handles a Config.HTTPClient that limits its connections or its concurrent requests. A silent
// renewal could keep the connection that its own repetition needs. So while any request is blocked, the
// renewals that have timed out are closed.
//
// A wrapped transport hides its settings, so connLimit observes the requests instead. If it mistakes a delay
// for a limit, the client misses the late confirmations of the renewals that it closes.
type connLimit struct {
	isTraced atomic.Bool   // the transport has reported that it sent a request
	blocked  chan struct{} // blocked requests send, and renewals that have timed out receive
}

// watch returns a context that detects whether its request is blocked. Call stop when the request has ended.
// Without a trace, a blocked request looks like a slow one, so it counts only if a lease is about to be lost.
func (c *connLimit) watch(ctx context.Context, isLastChance bool) (_ context.Context, stop func()) {
	wait := maxConnWait
	if isLastChance && !c.isTraced.Load() {
		wait = 0
	}
	waiting, endWait := context.WithCancel(ctx)
	timer := time.AfterFunc(wait, func() {
		for (c.isTraced.Load() || isLastChance) && waiting.Err() == nil {
			select {
			case c.blocked <- struct{}{}:
			case <-waiting.Done():
			}
		}
	})
	stop = func() {
		timer.Stop()
		endWait()
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		DNSStart:     func(httptrace.DNSStartInfo) { stop() },
		ConnectStart: func(string, string) { stop() },
		WroteHeaders: func() { // With HTTP/2, a request that has a connection may still wait for a stream.
			stop()
			c.isTraced.Store(true)
		},
	}), stop
}

// giveWay waits until a renewal that has timed out ends, and cancels it if a request is blocked before that.
func (c *connLimit) giveWay(renewal context.Context, cancel context.CancelCauseFunc) {
	select {
	case <-c.blocked:
		cancel(errAttemptTimeout)
	case <-renewal.Done():
	}
}
