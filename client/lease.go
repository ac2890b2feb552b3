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
	"leasehold/internal/interruption"
)

// Lease is a grant that this process holds. Its [Client] renews it until it is released or lost. A
// Lease is safe for concurrent use.
//
// A process can be paused for longer than the TTL at any point, even between a call of State and
// the next statement. The only safe protection is therefore a resource that compares fencing
// tokens. When the process resumes, however, the Lease notices immediately if its deadline has
// passed: Err, State, Done, Write, SetValue and the methods Err and Done of Context read the clock
// on every call. Their result may still be outdated by the next statement.
//
// A program may check a lease as often as it likes. Until the lease ends, a method that only reads takes
// no mutex and costs little more than [time.Now], so it cannot delay a renewal.
//
// The nil Lease that is returned with an error behaves like a lease that has ended with
// [ErrNotAcquired], except that Token panics.
type Lease struct {
	client     *Client
	name       string
	token      uint64
	generation uint64
	clusterID  string
	cancel     context.CancelCauseFunc

	status atomic.Pointer[status] // see status.go

	mu sync.Mutex // is held to replace the status, and guards the fields from mayBeLive to notifier

	mayBeLive      bool // the client's own revoke or reclaim of the grant has failed
	releaseSkipped bool // Release has sent no request, because it expected the grant to have ended

	work     []*interruption.Record // see lockdelay.go
	notifier stateNotifier

	changing      chan struct{} // semaphore, held while a change of TTL or value is in flight
	changeUnknown bool          // the previous change was not confirmed; guarded by changing

	delay atomic.Int32 // what is known about the lock delay; see lockdelay.go

	releasing  atomic.Bool
	released   chan struct{} // closed when releaseErr is set
	releaseErr error

	schedule schedule // guarded by the renewer's mutex
}

func newLease(c *Client, values context.Context, g wire.Grant, ttl time.Duration, sent instant) *Lease {
	l := &Lease{
		client: c, name: g.Name, token: g.Token, generation: g.Generation, clusterID: g.ClusterID,
		changing: make(chan struct{}, 1), released: make(chan struct{}), schedule: schedule{heapIndex: -1},
	}
	l.work = []*interruption.Record{{}}
	ctx := interruption.NewContext(values, l.work[0])
	ctx, l.cancel = withCancelCause(context.WithValue(context.WithoutCancel(ctx), leaseKey(baseName(l.name)), l))
	l.status.Store(&status{validity: validity{confirmed: sent, ttl: ttl, index: g.Index}, ctx: leaseContext{ctx, l}, value: g.Value})
	l.startNotifier()
	return l
}

// withCancelCause is [context.WithCancelCause] for a context whose Done never takes a mutex.
func withCancelCause(parent context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	ctx.Done() // only the first call takes the mutex, to create the channel
	return ctx, cancel
}

// notAcquired takes the place of a nil Lease.
var notAcquired = func() *Lease {
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(ErrNotAcquired)
	l := &Lease{client: new(Client), cancel: cancel}
	l.status.Store(&status{ctx: ctx, endCause: ErrNotAcquired})
	return l
}()

func (l *Lease) orNotAcquired() *Lease {
	if l == nil {
		return notAcquired
	}
	return l
}

// Name returns the name of the lease or of its slot.
func (l *Lease) Name() string { return l.orNotAcquired().name }

// Holder returns the name under which the client holds the lease.
func (l *Lease) Holder() string { return l.orNotAcquired().client.holder }

// Token returns the fencing token of the grant. Pass it to the resource that the lease protects.
// The token never changes, and later grants have higher tokens. Token panics on a nil Lease,
// because a write with token 0 would be accepted as a write that needs no lease.
func (l *Lease) Token() uint64 { return l.token }

// ClusterID returns the ID of the cluster that made the grant. Tokens are comparable only within
// one cluster.
func (l *Lease) ClusterID() string { return l.orNotAcquired().clusterID }

// TTL returns how long the grant lasts without a renewal. This is the TTL that the server reported
// last, or a shorter TTL that is not confirmed yet; see [Lease.Refresh].
func (l *Lease) TTL() time.Duration {
	_, ttl := l.load().validity.basis()
	return ttl
}

// Value returns the value that is published with the lease, as far as this process knows.
func (l *Lease) Value() string { return l.load().value }

// Deadline returns when the lease will be lost unless a renewal is confirmed first. Each confirmed
// renewal moves the deadline. The deadline is earlier than the time at which the server could
// expire the lease and grant it to another holder. A suspension of the machine can make the result
// outdated, so call Deadline again instead of storing it.
func (l *Lease) Deadline() time.Time {
	if l == nil {
		return time.Time{}
	}
	return deadline(l.basis())
}

// Remaining returns the time left until [Lease.Deadline], or 0 once the lease has ended. Use it as
// the timeout of a write, so that the write does not outlast the lease.
func (l *Lease) Remaining() time.Duration {
	s, now := l.check()
	if s.endCause != nil {
		return 0
	}
	return s.validity.untilDeadline(now)
}

// basis returns the start time and the TTL from which all other times of the lease are computed.
func (l *Lease) basis() (from time.Time, ttl time.Duration) {
	sent, ttl := l.load().validity.basis()
	return l.client.clock.timeOf(sent), ttl
}

// renewalBasis is basis for the time of the next renewal, which a gain of the wall clock makes earlier.
func (l *Lease) renewalBasis() (from time.Time, ttl time.Duration) {
	v, clock := &l.load().validity, l.client.clock
	sent, ttl := v.basis()
	return clock.timeOf(sent).Add(-v.gain(clock.now())), ttl
}

// Err returns nil until the lease ends, and then a *[LostError] or [ErrReleased].
func (l *Lease) Err() error {
	s, _ := l.check()
	return s.endCause
}

// RenewalErr returns the error of the latest renewal, or nil if that renewal was confirmed. The
// lease may still be held after an error, because renewals continue until the deadline. A Refresh or
// SetValue that fails because its context has ended does not count as a renewal.
func (l *Lease) RenewalErr() error { return l.load().renewError }

// Done returns a channel that is closed when the lease is lost or released.
func (l *Lease) Done() <-chan struct{} { return l.Context().Done() }

// Context returns a context that ends when the lease is lost or released, with [Lease.Err] as its
// cause. It ends before the server could expire the lease and grant it to another holder. It
// inherits the values of the context that was passed to Acquire, but not the cancellation or
// deadline.
//
// Its methods Err and Done read the clock, so they report the loss even immediately after a pause of
// the process. A context derived from it ends a moment later, when a timer has fired.
func (l *Lease) Context() context.Context { return l.load().ctx }

// leaseContext checks the deadline of its lease whenever Err or Done is called. The renewer's timer
// may fire late, especially after a pause of the process.
type leaseContext struct {
	context.Context
	lease *Lease
}

func (c leaseContext) Err() error {
	_ = c.lease.Err()
	return c.Context.Err()
}

func (c leaseContext) Done() <-chan struct{} {
	_ = c.Err()
	return c.Context.Done()
}

// Write writes a value of at most 4 KiB to a register. The server accepts the write only if the
// grant is still live and the register has seen no higher token. Write always sends the token, so it
// shuts out the holders of other slots. If they share the register, pass [Lease.Generation] to
// [API.PutRegister] instead.
//
// The errors include a *[LostError], [ErrStaleToken] and [ErrUnknown]. After ErrUnknown, read the
// register to learn whether the write took effect; see [API.PutRegister]. The call ends when the
// lease ends. If the write was in flight at that time, the error is also ErrUnknown.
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
	if refusal, ok := errors.AsType[*Error](err); ok && refusal.Code == "lease_lost" { // the cluster of the grant was replaced
		l.end(lostByServer(l.name, l.token, refusal))
		return written, l.Err()
	}
	return written, err
}

// begin registers a call that needs the lease. The returned context also ends when the lease ends
// or the client is closed, and [Client.Close] waits until done is called.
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

// renewalResult is the result of one renewal: the TTL and log index in the response, or an error.
type renewalResult struct {
	sent      instant
	ttlMillis int64
	index     uint64
	err       error
}

// renewed records the result of a renewal, even if the renewal was sent long ago.
func (l *Lease) renewed(r renewalResult) {
	if left := l.client.api.pin.checkNotLeft(l.clusterID); left != nil {
		r.err = left // in the new cluster, the same token belongs to another grant
	}
	if refusal, ok := isLoss(r.err); ok {
		l.end(lostByServer(l.name, l.token, refusal))
		return
	}
	l.update(func(s *status) {
		if r.err == nil || r.sent.since(s.validity.confirmed) > 0 { // a confirmation outdates earlier failures
			s.renewError = r.err
		}
		// Even a late confirmation proves that the grant had not ended when the renewal was
		// applied. But a loss that was already reported is final.
		if r.err == nil && s.endCause == nil {
			s.validity.confirm(r.sent, time.Duration(r.ttlMillis)*time.Millisecond, r.index)
		}
	})
}

// isLoss reports whether the server says that the grant has ended or belongs to another holder.
func isLoss(err error) (*Error, bool) {
	refusal, ok := errors.AsType[*Error](err)
	return refusal, ok && (is(err, ErrLost) || is(err, ErrNotHolder))
}

// expire ends a lease whose deadline has passed.
func (l *Lease) expire() { l.end(l.lostByTimeout()) }

// end ends the lease, unless it has ended already.
func (l *Lease) end(why error) {
	first := false
	l.update(func(s *status) {
		if first = s.endCause == nil; first {
			s.endCause = why
			recordIfLoss(why, l.work...)
		}
	})
	if !first {
		return
	}
	if wasHeld := l.client.renewer.remove(l); wasHeld && is(why, ErrLost) {
		l.client.reporter.report(why)
	}
}

const (
	// releaseTimeout limits a release. If the release times out, the grant expires after its TTL.
	releaseTimeout = 5 * time.Second
	// minReleaseTimeout limits the release of a lease that has expired or is about to expire.
	minReleaseTimeout = time.Second
)

// Release releases the lease. Call it after all work that the lease protects has ended. Release
// first ends the Context and the renewals, and takes at most 5 s. It has no context parameter,
// because the caller's context has often ended by then. If Release fails with [ErrUnavailable] or
// [ErrUnknown], the grant ends when its TTL expires, or when this client acquires the lease again.
//
// A lost lease is also released if the server may still consider it held, so that others can
// acquire it sooner; Release then returns the error of the loss. Calling Release again does nothing
// and returns the same result. Releasing a nil Lease does nothing.
//
// The exception is a grant with a lock delay, which a release would skip. Such a grant is left to expire
// if this lease, or another lease in the same [Leases], was lost during the work.
func (l *Lease) Release() error {
	if l == nil {
		return nil
	}
	if finish := l.beginRelease(); finish != nil {
		ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
		defer cancel()
		finish(ctx)
	}
	return l.awaitRelease()
}

// beginRelease ends the lease in this process. The caller must then call finish, which sends the
// release to the server. If another caller has begun to release or drop the lease, finish is nil.
func (l *Lease) beginRelease() (finish func(context.Context)) {
	if !l.releasing.CompareAndSwap(false, true) {
		return nil
	}
	// Register the task before ending the lease. The renewer forgets a lease that has ended, so
	// without the task, Close would not wait for the release.
	entered := l.client.tasks.enter()
	priorErr := l.Err()
	l.end(ErrReleased)
	interrupted, begun := l.wasInterrupted(), time.Now()
	return func(ctx context.Context) {
		if interrupted {
			l.releaseErr = l.releaseInterrupted(ctx, priorErr, begun)
		} else {
			l.releaseErr = l.sendRelease(ctx, priorErr)
		}
		close(l.released)
		if entered {
			l.client.tasks.leave()
		}
	}
}

// awaitRelease waits for the release of the lease and returns its result. It waits on a channel,
// because a sync.Once waits on a mutex, which stops the clock of a testing/synctest bubble.
func (l *Lease) awaitRelease() error {
	<-l.released
	return l.releaseErr
}

// sendRelease releases the grant at the server. priorErr is the result of [Lease.Err] before the
// release began.
func (l *Lease) sendRelease(ctx context.Context, priorErr error) error {
	if lost, ok := priorErr.(*LostError); ok && lost.How != "" && l.skipRelease() {
		return priorErr
	}
	from, ttl := l.basis()
	timeout := min(max(time.Until(from.Add(ttl)), minReleaseTimeout), releaseTimeout)
	err := l.client.releaseGrant(ctx, l.clusterID, wire.ReleaseRequest{Name: l.name, Holder: l.Holder(), Token: l.token}, timeout)
	if _, ended := isLoss(err); err != nil && !ended {
		l.client.orphans.add(l.orphan())
	}
	if priorErr != nil {
		return priorErr
	}
	if refusal, ok := isLoss(err); ok {
		err = lostByServer(l.name, l.token, refusal)
		l.correctLoss(err)
	}
	return err
}

// skipRelease reports whether Release can rely on a loss that says how the grant has ended. If the loss
// is the client's own revoke or reclaim, that request may still be in flight, and may still fail.
func (l *Lease) skipRelease() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseSkipped = !l.mayBeLive
	return l.releaseSkipped
}

// endingFailed records that the client's own revoke or reclaim of the grant has failed. The grant is an
// orphan only if the program has called Release. Until then, the work under the lease may still run.
func (l *Lease) endingFailed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mayBeLive = true; l.releaseSkipped {
		l.client.orphans.add(l.orphan())
	}
}

// correctLoss replaces the end cause of a lease with what the response to a release, reclaim or
// revoke has revealed. The cause of a context cannot change, so the lease gets a new context.
func (l *Lease) correctLoss(why error) {
	l.update(func(s *status) {
		ctx, cancel := context.WithCancelCause(context.WithoutCancel(s.ctx))
		cancel(why)
		s.endCause, s.ctx = why, leaseContext{ctx, l}
	})
}

// Drop ends the lease in this process as Release does, but sends no request, so the grant expires
// after its TTL. Use it when work that the lease protects cannot be stopped. After Drop, Release
// does nothing.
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

// LostError describes why a lease is lost. It matches [ErrLost] in [errors.Is].
type LostError struct {
	Name  string
	Token uint64
	// How says how the grant ended: "expired", "revoked", "reclaimed" or "released". Index is the
	// log index at which it ended. How is empty if no server has reported the end, as when no
	// renewal was confirmed in time; the server may then still consider the lease held. After a
	// reclaim or revoke by the same client, Index is 0 until a server has confirmed the request.
	How    string
	Index  uint64
	Detail string // human-readable description
	Cause  error  // the *[Error] that reported the loss, or the last failure of a renewal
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

// lostByServer returns the error for a loss that a server has reported.
func lostByServer(name string, token uint64, cause *Error) *LostError {
	return &LostError{Name: name, Token: token, How: cause.How, Index: cause.Index, Detail: cause.Detail, Cause: cause}
}

// lostByTimeout returns the error for a lease whose deadline has passed.
func (l *Lease) lostByTimeout() *LostError {
	s, now := l.load(), l.client.clock.now()
	e := &LostError{Name: l.name, Token: l.token, Cause: s.renewError}
	e.Detail = fmt.Sprintf("no renewal was confirmed for %v", now.since(s.validity.confirmed).Round(time.Millisecond))
	if jump := s.validity.decisiveJump(now); jump > 0 {
		e.Detail += fmt.Sprintf(", including %v for a jump of the wall clock (the machine was suspended, or its clock was set)", jump.Round(time.Millisecond))
	}
	if e.Cause != nil {
		e.Detail += "; the last attempt failed: " + e.Cause.Error()
	}
	return e
}
