package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"leasehold/httpapi/wire"
)

// An acquire that fails may leave a grant behind: its response was lost, or its caller gave
// up just as the lease was granted. A server never takes such a grant back, because it cannot
// know who has learned of it. So the client looks the request up and releases what it finds:
//
//	granted       release it by its token; the request is settled
//	ended         the request is settled, since one request ID makes at most one grant
//	queued        look again: the server drops the waiter soon, but may grant it first
//	not known     look again: a copy of the request may still be in flight
//
// The cleanup only reads and releases. It never sends the acquire again, so it cannot create a
// grant or end the grant of a later call. A grant made after the last lookup lasts for its TTL.
var (
	// firstLookups are the pauses before the lookups that are made even if the program is about to
	// exit. Each is longer than a server needs to notice a closed connection.
	firstLookups = []time.Duration{150 * time.Millisecond, 150 * time.Millisecond}
	// laterLookups are the pauses before the lookups of a client that stays open. Together they
	// outlast the time for which a new leader keeps the position of a disconnected waiter.
	laterLookups = []time.Duration{500 * time.Millisecond, 2 * time.Second, 3 * time.Second}
)

// lookupTimeout bounds one lookup together with the release that follows it.
const lookupTimeout = 5 * time.Second

// Withdraw releases the grant, if there is one, of an [API.Acquire] that failed or was
// cancelled. It needs the name, holder and request ID of that acquire, and takes about 300 ms
// when a leader responds. After an error, a grant lasts for its TTL.
//
// Nobody may use the grant or repeat the request ID during or after the call. [Client.Acquire]
// withdraws its own requests.
func (api *API) Withdraw(ctx context.Context, a wire.AcquireRequest) error {
	_, err := api.withdraw(ctx, ctx, a, firstLookups)
	return err
}

// withdraw looks a request up after each pause, until it is settled. When pausing ends, no
// further lookup begins.
func (api *API) withdraw(ctx, pausing context.Context, a wire.AcquireRequest, pauses []time.Duration) (settled bool, err error) {
	for _, pause := range pauses {
		if !sleep(pausing, pause) {
			return false, cancelled(pausing)
		}
		if settled, err = api.releaseIfGranted(ctx, a); settled {
			break
		}
	}
	return settled, err
}

func (api *API) releaseIfGranted(ctx context.Context, a wire.AcquireRequest) (settled bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	known, err := api.Requests(ctx, a.RequestID, a.Name)
	for _, r := range known {
		if r.Holder != a.Holder || r.Token == 0 {
			continue
		}
		if r.State != "ended" {
			_, err = api.Release(ctx, wire.ReleaseRequest{Name: a.Name, Holder: a.Holder, Token: r.Token})
		}
		if err == nil || errors.Is(err, ErrLost) {
			return true, nil
		}
	}
	return false, err
}

// mayHaveLeftovers reports whether an acquire that failed may have left a grant or a position in
// the queue. A position outlives a 503 or a redirect. A 200 from something other than leasehold
// may hide a forwarded request, and a refusal says nothing about an attempt that is still open.
func mayHaveLeftovers(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.otherTryOpen || !e.unsent && (e.Status < 400 || e.Status >= 500))
}

// cleanUp runs do in the background. [Client.Close] waits for it.
func (c *Client) cleanUp(do func(ctx context.Context)) {
	c.inFlight.Go(func() { do(c.cleanupCtx) })
}

// abandon withdraws a request in the background.
func (c *Client) abandon(a wire.AcquireRequest) {
	c.abandoned.Store(a.RequestID, nil)
	c.cleanUp(func(ctx context.Context) {
		defer c.abandoned.Delete(a.RequestID)
		settled, err := c.api.withdraw(ctx, ctx, a, firstLookups)
		if !settled && c.ctx.Err() == nil {
			_, err = c.api.withdraw(ctx, c.ctx, a, laterLookups)
		}
		c.reportLeftover(a.Name, err)
	})
}

// reportLeftover passes the failure of a cleanup to Config.OnError.
func (c *Client) reportLeftover(name string, err error) {
	if err != nil && !errors.Is(err, ErrLost) && !errors.Is(err, ErrClosed) {
		c.reporter.report(fmt.Errorf("withdraw an abandoned acquire of %s: %w", name, err))
	}
}

// releasedLeftover reports whether an acquire was refused only because of a grant that this client
// has abandoned, and that grant is released now.
func (c *Client) releasedLeftover(ctx context.Context, err error) bool {
	refusal, ok := errors.AsType[*Error](err)
	if !ok || !errors.Is(err, ErrHeld) || refusal.Holder() != c.holder {
		return false
	}
	l := refusal.Lease
	if _, abandoned := c.abandoned.Load(l.RequestID); !abandoned {
		return false
	}
	return c.releaseGrant(ctx, l.ClusterID, wire.ReleaseRequest{Name: l.Name, Holder: l.Holder, Token: l.Token}, releaseTimeout) == nil
}
