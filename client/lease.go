package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/httpapi/wire"
)

// Lease is a grant that this process has, renewed by its [Client] until it is
// released or lost. It may be used by any number of goroutines at once.
//
// A process can be paused at any point, also between a look at State and the next
// statement, for longer than the TTL. So what the lease protects must compare
// tokens; nothing else is safe. What a Lease does is to notice first of all, when
// the process goes on, that the deadline has passed: Err, State, Write, SetValue and
// Err of the Context look at the monotonic clock when they are called. Their
// answer may be old by the next statement.
//
// The nil Lease that comes with an error answers as one that is over, with
// [ErrNotAcquired]. It has no Token.
type Lease struct {
	client    *Client
	name      string
	token     uint64
	clusterID string
	cancel    context.CancelCauseFunc

	mu         sync.Mutex // guards what follows
	ctx        context.Context
	value      string
	validity   validity
	renewError error // of the latest try to renew, nil if it was confirmed
	endCause   error // why the lease is over, nil as long as it is not

	notifier stateNotifier

	changing      chan struct{} // full while a change of TTL or value is under way
	changeUnknown bool          // the previous change was not confirmed; guarded by changing

	releasing  atomic.Bool
	released   chan struct{} // closed when releaseErr is set
	releaseErr error

	schedule schedule // guarded by the renewer's mutex
}

func newLease(c *Client, values context.Context, g wire.Grant, ttl time.Duration, sent time.Time) *Lease {
	l := &Lease{
		client: c, name: g.Name, token: g.Token, clusterID: g.ClusterID,
		value: g.Value, validity: validity{confirmed: sent, ttl: ttl, index: g.Index}, changing: make(chan struct{}, 1), released: make(chan struct{}), schedule: schedule{heapIndex: -1},
	}
	l.ctx, l.cancel = context.WithCancelCause(context.WithValue(context.WithoutCancel(values), leaseKey(l.name), l))
	return l
}

// notAcquired answers for a nil Lease.
var notAcquired = func() *Lease {
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(ErrNotAcquired)
	return &Lease{client: new(Client), ctx: ctx, endCause: ErrNotAcquired}
}()

func (l *Lease) orNotAcquired() *Lease {
	if l == nil {
		return notAcquired
	}
	return l
}

// Name of the lease.
func (l *Lease) Name() string { return l.orNotAcquired().name }

// Holder is what the client that has the lease calls itself.
func (l *Lease) Holder() string { return l.orNotAcquired().client.holder }

// Token is the fencing token of the grant. Give it to whatever the lease
// protects. It does not change; tokens of later grants are higher. Of a nil Lease it
// panics: a write with token 0 would pass for one that needs no lease.
func (l *Lease) Token() uint64 { return l.token }

// ClusterID names the cluster within which tokens can be compared.
func (l *Lease) ClusterID() string { return l.orNotAcquired().clusterID }

// TTL is how long the grant lasts without renewal: what the server said last.
func (l *Lease) TTL() time.Duration {
	_, ttl := l.basis()
	return ttl
}

// Value is what is published with the lease, as far as this process has set it.
func (l *Lease) Value() string {
	l = l.orNotAcquired()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.value
}

// Deadline is when the lease is lost unless a renewal is confirmed before. Each
// confirmed renewal moves it. It is before the time at which the server could grant
// the lease to another because it has expired.
func (l *Lease) Deadline() time.Time { return deadline(l.basis()) }

// basis returns the time and the TTL from which all other times of the lease follow.
func (l *Lease) basis() (from time.Time, ttl time.Duration) {
	l = l.orNotAcquired()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.validity.basis()
}

// Err is nil as long as the lease is held, then a *[LostError], or [ErrReleased].
func (l *Lease) Err() error {
	l = l.orNotAcquired()
	l.mu.Lock()
	late := l.endCause == nil && !time.Now().Before(deadline(l.validity.basis()))
	l.mu.Unlock()
	if late {
		l.expire()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.endCause
}

// RenewalErr returns why the latest try to renew the lease was not confirmed, nil if it was.
// The lease may still be held: the renewals go on until its deadline.
func (l *Lease) RenewalErr() error {
	l = l.orNotAcquired()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.renewError
}

// Done is closed when the lease is lost or released.
func (l *Lease) Done() <-chan struct{} { return l.Context().Done() }

// Context ends when the lease is lost or released, with what Err then says as its
// cause. It ends before the server could grant the lease to another by expiry. It
// has the values of the context that Acquire was called with, but neither its end
// nor its deadline.
//
// Its Err method reads the clock, so it reports the loss even immediately after a pause of
// the process. A context derived from it ends a moment later, when a timer has fired.
func (l *Lease) Context() context.Context {
	l = l.orNotAcquired()
	l.mu.Lock()
	defer l.mu.Unlock()
	return leaseContext{l.ctx, l}
}

// leaseContext looks at the clock when it is asked. Its timer may be late, above
// all after a pause.
type leaseContext struct {
	context.Context
	lease *Lease
}

func (c leaseContext) Err() error {
	_ = c.lease.Err()
	return c.Context.Err()
}

// Write writes a value to a register, at most 4 KiB. It is accepted only while the
// token is the live one of the lease and no higher one has been seen. Errors: a
// *[LostError]; [ErrStaleToken]; [ErrUnknown], after which the register must be
// read to learn whether the write took effect, see [API.PutRegister]. The call ends
// when the lease ends; if the write was in flight then, the error is also [ErrUnknown].
func (l *Lease) Write(ctx context.Context, register, value string) (wire.Write, error) {
	if err := l.Err(); err != nil {
		return wire.Write{}, err
	}
	ctx, done, err := l.begin(ctx)
	if err != nil {
		return wire.Write{}, err
	}
	defer done()
	written, err := l.client.api.putRegister(ctx, l.clusterID, register, wire.WriteRequest{Value: value, Token: l.token, Lease: l.name})
	if refusal, ok := errors.AsType[*Error](err); ok && refusal.Code == "lease_lost" { // the client has left its cluster
		l.end(lostByServer(l.name, l.token, refusal))
		return written, l.Err()
	}
	return written, err
}

// begin starts a call under the lease. Its context also ends when the lease ends or the client is
// closed, and [Client.Close] waits until done is called.
func (l *Lease) begin(ctx context.Context) (_ context.Context, done func(), err error) {
	if !l.client.tasks.enter() {
		return nil, nil, ErrClosed
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.Context(), func() { // Close ends every lease
		cancel(cmp.Or(context.Cause(l.client.tasks.ctx), l.Err()))
	})
	return ctx, func() { stop(); cancel(nil); l.client.tasks.leave() }, nil
}

// renewal is the result of one: the TTL and the index that the answer names, or an error.
type renewalResult struct {
	sent      time.Time
	ttlMillis int64
	index     uint64
	err       error
}

// renewed records the result of a renewal, also the answer to one that was sent long ago.
func (l *Lease) renewed(r renewalResult) {
	if left := l.client.api.pin.checkNotLeft(l.clusterID); left != nil {
		r.err = left // a success would be about another grant with the same token
	}
	if refusal, ok := isLoss(r.err); ok {
		l.end(lostByServer(l.name, l.token, refusal))
		return
	}
	l.update(func() {
		l.renewError = r.err
		// A confirmation proves that the grant has not ended up to now, however late it
		// comes. But a loss that was reported is final.
		if r.err == nil && l.endCause == nil {
			l.validity.confirm(r.sent, time.Duration(r.ttlMillis)*time.Millisecond, r.index)
		}
	})
}

// isLoss reports whether the server says that the grant is over, or was never ours.
func isLoss(err error) (*Error, bool) {
	refusal, ok := errors.AsType[*Error](err)
	return refusal, ok && (errors.Is(err, ErrLost) || errors.Is(err, ErrNotHolder))
}

// expire ends a lease whose deadline has passed.
func (l *Lease) expire() {
	l.mu.Lock()
	ago, failed := time.Since(l.validity.confirmed), l.renewError
	l.mu.Unlock()
	l.end(lostByTimeout(l.name, l.token, ago, failed))
}

// end ends the lease, unless it has ended already.
func (l *Lease) end(why error) {
	first := false
	l.update(func() {
		if first = l.endCause == nil; first {
			l.endCause = why
			l.cancel(why) // under the mutex, so that Err and the context always agree
		}
	})
	if !first {
		return
	}
	if wasHeld := l.client.renewer.remove(l); wasHeld && errors.Is(why, ErrLost) {
		l.client.reporter.report(why)
	}
}

const (
	// releaseTimeout bounds a release. After it the lease ends by its TTL.
	releaseTimeout = 5 * time.Second
	// lostTimeout is the same for a lease whose TTL is about to end, or has.
	minReleaseTimeout = time.Second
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
	entered := l.client.tasks.enter() // first, because Close does not find a lease that has ended
	before := l.Err()
	l.end(ErrReleased)
	return func(ctx context.Context) {
		l.releaseErr = l.sendRelease(ctx, before)
		close(l.released)
		if entered {
			l.client.tasks.leave()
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
	timeout := min(max(time.Until(from.Add(ttl)), minReleaseTimeout), releaseTimeout)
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

// LostError says why a lease is lost. It is [ErrLost] to [errors.Is].
type LostError struct {
	Name  string
	Token uint64
	// How the grant ended, at which Index of the log: "expired", "revoked",
	// "reclaimed", "released". Empty if the server has not said so: then no renewal
	// was confirmed in time, and the server may still count the lease as ours.
	How    string
	Index  uint64
	Detail string // for people
	Cause  error  // the *[Error] that reported it, or the last failure of a renewal
}

func (e *LostError) Error() string {
	return fmt.Sprintf("lease %s is lost, token %d: %s", e.Name, e.Token, e.Detail)
}

// Unwrap returns [ErrLost] and the cause.
func (e *LostError) Unwrap() []error {
	if e.Cause == nil {
		return []error{ErrLost}
	}
	return []error{ErrLost, e.Cause}
}

// lostByServer returns the loss that a server has reported.
func lostByServer(name string, token uint64, cause *Error) *LostError {
	return &LostError{Name: name, Token: token, How: cause.How, Index: cause.Index, Detail: cause.Detail, Cause: cause}
}

// lostByTimeout returns the loss of a lease whose last confirmed request was sent that
// long ago.
func lostByTimeout(name string, token uint64, ago time.Duration, cause error) *LostError {
	e := &LostError{Name: name, Token: token, Cause: cause}
	e.Detail = fmt.Sprintf("no renewal was confirmed for %v", ago.Round(time.Millisecond))
	if cause != nil {
		e.Detail += "; the last try: " + cause.Error()
	}
	return e
}
