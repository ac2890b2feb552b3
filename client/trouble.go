package client

import (
	"context"
	"time"
)

// troubleAfter is how long a request that waits may find no server that serves it before
// that is reported, and reported again. A failover takes less.
const troubleAfter = 5 * time.Second

type troubleKey struct{}

// WithTrouble returns a context for calls that wait for a lease, whose wait may be long, or
// [Forever]. If for some seconds no server can serve such a call, tell is called with the
// reason, and every few seconds again as long as that lasts. The call goes on. Without it a
// wrong address looks like a lease that is held.
func WithTrouble(ctx context.Context, tell func(error)) context.Context {
	return context.WithValue(ctx, troubleKey{}, tell)
}

// trouble measures for how long no server has served a request that waits.
type trouble struct {
	report func(error) // nil if nobody wants to know
	since  time.Time
	tried  time.Time // when the latest try began
}

func newTrouble(ctx context.Context, r request) trouble {
	t := trouble{since: time.Now()}
	if r.wait > 0 {
		t.report, _ = ctx.Value(troubleKey{}).(func(error))
	}
	return t
}

func (t *trouble) trying() { t.tried = time.Now() }

// failed is called after a try that was not answered. One that lasted longer than a health
// check takes to fail has waited at a healthy server.
func (t *trouble) failed(why func() error) {
	if time.Since(t.tried) > healthInterval+healthTimeout {
		t.since = time.Now()
	}
	if t.report != nil && time.Since(t.since) >= troubleAfter {
		t.since = time.Now()
		t.report(why())
	}
}
