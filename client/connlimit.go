package client

import (
	"context"
	"math"
	"net/http/httptrace"
	"time"
)

// maxConnWait is how long a request may neither get nor open a connection before that counts as a limit.
const maxConnWait = 100 * time.Millisecond

// connLimit detects that Config.HTTPClient limits its connections. A silent renewal could then keep the
// connection that its own repetition needs, so renewals are closed after their timeout from then on.
//
// A wrapped transport hides its settings, so connLimit observes requests instead. If it mistakes a delay
// for a limit, the client only misses late confirmations.
type connLimit struct {
	reached    context.Context // is done once a renewal has waited for a free connection
	setReached context.CancelFunc
}

// watch returns the context for one request, and a function to call when that request has ended.
func (c connLimit) watch(ctx context.Context) (_ context.Context, stop func()) {
	waiting := time.AfterFunc(math.MaxInt64, c.setReached)
	stop = func() { waiting.Stop() }
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn:      func(string) { waiting.Reset(maxConnWait) },
		DNSStart:     func(httptrace.DNSStartInfo) { stop() },
		ConnectStart: func(string, string) { stop() },
		GotConn:      func(httptrace.GotConnInfo) { stop() },
	}), stop
}
