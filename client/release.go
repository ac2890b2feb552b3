package client

import (
	"context"
	"errors"
	"time"

	"leasehold/httpapi/wire"
)

const (
	// releaseTimeout bounds a release. After it the lease ends by its TTL.
	releaseTimeout = 5 * time.Second
	// lostTimeout is the same for a lease whose TTL is about to end, or has.
	lostTimeout = time.Second
)

// Release gives the lease back, after everything that it protects has come to its
// end. It first ends the Context and the renewals. It takes no context, since that
// of the caller has often ended by then, and takes at most 5 s. If it fails with
// [ErrUnavailable] or [ErrUnknown] the lease ends by its TTL at the latest.
//
// A lease that is lost is given back too if the server may still count it as ours,
// so that others get it sooner; the error is that of the loss. To release again
// does nothing and gives the same; the release of a nil Lease does nothing.
func (l *Lease) Release() error {
	if l == nil {
		return nil
	}
	if finish := l.beginRelease(); finish != nil {
		finish(context.Background())
	}
	return l.awaitRelease()
}

// beginRelease ends the lease in this process. The caller must then call finish, which tells the
// server. If another caller has begun to release or drop the lease, finish is nil.
func (l *Lease) beginRelease() (finish func(context.Context)) {
	if !l.releasing.CompareAndSwap(false, true) {
		return nil
	}
	entered := l.client.enter() // first, because Close does not find a lease that has ended
	before := l.Err()
	l.end(ErrReleased)
	return func(ctx context.Context) {
		l.releaseErr = l.sendRelease(ctx, before)
		close(l.released)
		if entered {
			l.client.inFlight.Done()
		}
	}
}

// awaitRelease returns the result of the one release of the lease. It waits on a channel instead
// of a sync.Once, because time stands still in a testing/synctest bubble while a mutex is awaited.
func (l *Lease) awaitRelease() error {
	<-l.released
	return l.releaseErr
}

// sendRelease releases the grant at the server. before is the error of the lease before the release.
func (l *Lease) sendRelease(ctx context.Context, before error) error {
	if lost, ok := errors.AsType[*LostError](before); ok && lost.How != "" {
		return before
	}
	from, ttl := l.basis()
	timeout := min(max(time.Until(from.Add(ttl)), lostTimeout), releaseTimeout)
	err := l.client.releaseGrant(ctx, l.clusterID, wire.ReleaseRequest{Name: l.name, Holder: l.Holder(), Token: l.token}, timeout)
	if before != nil {
		return before
	}
	if refusal, ok := isLoss(err); ok {
		err = lostByServer(l.name, l.token, refusal)
		l.correctLoss(err)
	}
	return err
}

// correctLoss corrects the end of a lease that had been lost before it was released. Its
// context has ended already, so the cause needs a new one.
func (l *Lease) correctLoss(why error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endCause = why
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(l.ctx))
	cancel(why)
	l.ctx = ctx
}

// Drop ends the lease in this process, as Release does, and tells no server: it
// ends by its TTL. It is for when something that the lease protects cannot be
// brought to its end. Release does nothing after it.
func (l *Lease) Drop() {
	if l == nil {
		return
	}
	if l.releasing.CompareAndSwap(false, true) {
		l.end(ErrReleased)
		l.releaseErr = l.Err()
		close(l.released)
	}
	<-l.released
}
