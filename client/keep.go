package client

import (
	"context"
	"time"

	"leasehold/httpapi/wire"
)

// Keep returns a Lease for a grant that there is already, and renews it from now on: one
// that another process with the same holder has acquired and hands over, or that a script
// has. That one stops using it, and calls [Lease.Drop] instead of Release.
//
// Errors: a *[LostError] if the grant is over or that of another holder; [ErrUnavailable];
// [ErrUnknown]; [ErrClosed]. The grant is left as it is then.
func (c *Client) Keep(ctx context.Context, name string, token uint64) (*Lease, error) {
	ctx, done, err := c.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	if l := c.api.ownLease(name, token); l != nil {
		return l, nil
	}
	sent := time.Now()
	g, err := c.api.renew(ctx, wire.RenewRequest{Name: name, Holder: c.holder, Token: token}, untilAnswered)
	if refusal, ok := isLoss(err); ok {
		return nil, lostByServer(name, token, refusal)
	}
	if err != nil {
		return nil, err
	}
	l := newLease(c, ctx, g, time.Duration(g.TTLMillis)*time.Millisecond, sent)
	if err = l.confirmIfOld(ctx); err == nil {
		err = c.renewer.add(l)
	}
	if err != nil {
		l.end(err)
		if same := c.api.ownLease(name, token); same != nil { // of another Keep at the same time
			return same, nil
		}
		return nil, err
	}
	return l, l.Err()
}
