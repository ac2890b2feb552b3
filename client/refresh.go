package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"leasehold/httpapi/wire"
)

// codeRenewed is that of a renewal which another one has overtaken.
const codeRenewed = "renewed"

// Refresh changes the TTL of the lease, rounded up to whole milliseconds, and renews it. Errors: a
// *[LostError], [ErrUnknown], [ErrUnavailable], a [FieldError]. The call ends when the lease ends.
//
// A shorter TTL counts from the moment it is sent. After an error it keeps counting until a later
// Refresh or [Lease.SetValue] succeeds, because a proxy may have delivered a copy of the request
// other than the one that was refused.
func (l *Lease) Refresh(ctx context.Context, ttl time.Duration) error {
	if err := checkNewTTL(ttl); err != nil {
		return err
	}
	if err := l.Err(); err != nil {
		return err
	}
	_, err := l.renew(ctx, wire.RenewRequest{TTLMillis: roundUp(ttl).Milliseconds()})
	return l.changeError(err)
}

// SetValue publishes another value with the lease, at most 4 KiB, and renews it by
// that. Errors: a *[LostError]; [ErrUnknown] if the value may or may not have been
// set; [ErrUnavailable] if it was not. The call ends when the lease ends.
func (l *Lease) SetValue(ctx context.Context, value string) error {
	if err := l.Err(); err != nil {
		return err
	}
	_, err := l.renew(ctx, wire.RenewRequest{Value: &value})
	return l.changeError(err)
}

// minNewTTL is the shortest TTL to which a lease can be changed. The margin would take about half
// of a shorter TTL, so merely sending it would lose the lease, even if the server refused it.
const minNewTTL = 25 * time.Millisecond

func checkNewTTL(ttl time.Duration) error {
	if ttl < minNewTTL {
		return &FieldError{Field: "TTL", Detail: fmt.Sprintf("is %v, it must be at least %v", ttl, minNewTTL)}
	}
	return nil
}

// changeError returns the error of a change that ended with err. The end of the lease takes
// precedence, unless Close has interrupted the change.
func (l *Lease) changeError(err error) error {
	if errors.Is(err, ErrClosed) {
		return err
	}
	return cmp.Or(l.Err(), err)
}

// renew sends a renewal for a caller, who may change the TTL and the value by it.
func (l *Lease) renew(ctx context.Context, r wire.RenewRequest) (wire.Grant, error) {
	ttl := time.Duration(min(max(r.TTLMillis, -maxMillis), maxMillis)) * time.Millisecond
	if err := checkNewTTL(ttl); ttl != 0 && err != nil {
		return wire.Grant{}, err
	}
	ctx, done, err := l.begin(ctx)
	if err != nil {
		return wire.Grant{}, err
	}
	defer done()
	r.Name, r.Holder, r.Token = l.name, l.Holder(), l.token
	select {
	case l.changing <- struct{}{}:
		defer func() { <-l.changing }()
	case <-ctx.Done():
		return wire.Grant{}, cancelled(ctx)
	}
	if l.changeUnknown { // what is on its way from before is refused after this one
		if g, err := l.sendChange(ctx, wire.RenewRequest{Name: l.name, Holder: r.Holder, Token: l.token}); err != nil {
			return g, err
		}
	}
	l.requestTTL(ttl)
	g, err := l.sendChange(ctx, r)
	if l.changeUnknown = err != nil; l.changeUnknown {
		return g, err
	}
	l.update(func() {
		l.validity.pending = ttlChange{} // servers now refuse every copy of an earlier change
		if r.Value != nil {
			l.value = *r.Value
		}
	})
	return g, nil
}

// send sends a renewal until it is not overtaken. What overtakes it may be a try of its own
// whose answer was lost. Then the outcome is unknown unless a later one succeeds.
func (l *Lease) sendChange(ctx context.Context, renew wire.RenewRequest) (wire.Grant, error) {
	r, err := renewRequest(renew)
	if err != nil {
		return wire.Grant{}, err
	}
	r.cluster = l.clusterID
	for round, unknown := 0, false; ; round++ {
		l.mu.Lock()
		r.unrenewedSince = max(r.unrenewedSince, l.validity.index)
		l.mu.Unlock()
		sent := time.Now()
		g, err := call[wire.Grant](ctx, l.client.api, r)
		e, failed := errors.AsType[*Error](err)
		if failed && e.Code == codeRenewed {
			unknown = unknown || e.otherAttemptOpen
			if sleep(ctx, backoff(round)) {
				r.unrenewedSince = e.Index
				continue
			}
			e = cancelled(ctx)
			err = e
		}
		if _, lost := isLoss(err); failed && unknown && !lost {
			e.becomeUnknown()
		}
		l.renewed(renewalResult{sent, g.TTLMillis, g.Index, err})
		l.client.renewer.renewEarlier(l)
		return g, err
	}
}

// askTTL records that a TTL is about to be sent, unless it is 0. A server may count by it from
// now on.
func (l *Lease) requestTTL(ttl time.Duration) {
	if ttl == 0 {
		return
	}
	l.update(func() { l.validity.requestTTL(ttl, time.Now()) })
	l.client.renewer.renewEarlier(l)
}
