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
	return l.releaseOnce(l.release)
}

// releaseOnce is a sync.Once whose other callers wait on a channel. In a bubble of
// testing/synctest time stands still while somebody waits for a mutex, and this takes time.
func (l *Lease) releaseOnce(release func() error) error {
	if l.releasing.CompareAndSwap(false, true) {
		l.releaseErr = release()
		close(l.released)
	}
	<-l.released
	return l.releaseErr
}

func (l *Lease) release() error {
	if l.client.enter() { // first, for once it has ended Close does not find it among its leases
		defer l.client.inFlight.Done()
	}
	before := l.Err()
	l.end(ErrReleased)
	if lost, ok := errors.AsType[*LostError](before); ok && lost.How != "" {
		return before
	}
	from, ttl := l.basis()
	timeout := min(max(time.Until(from.Add(ttl)), lostTimeout), releaseTimeout)
	err := l.client.releaseGrant(context.Background(), wire.ReleaseRequest{Name: l.name, Holder: l.Holder(), Token: l.token}, timeout)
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
	_ = l.releaseOnce(func() error {
		l.end(ErrReleased)
		return l.Err()
	})
}
