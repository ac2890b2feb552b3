package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// An orphan is a grant that may be live although no caller uses it: its acquire has failed, or
// [Lease.Release] has not ended it. It would block every client until it expires, including the
// client that left it. An outage does not shorten that time, because a new leader restarts the TTL.
//
//	the call fails ──▶ remembered ── its grant is released or has ended ──▶ forgotten
//
// Three things release an orphan. They may run concurrently, because a release names its token and is
// idempotent:
//
//   - The cleanup that follows a failed acquire, for a few seconds.
//   - An Acquire that is refused because of the orphan.
//   - The sweeper, if that cleanup could not reach the cluster, or if an Acquire is about to wait for
//     the name. It is one goroutine, and sends one request at a time until the cluster responds or
//     the client is closed.
//
// A lease that was dropped, or lost and not released, is not an orphan, because its work may still run.
// That is also true of a lease that its own client has failed to revoke or reclaim.

// orphan identifies a grant by the ID of its acquire, or else by its cluster and token. The name is
// never that of a slot, because the slot of a failed acquire is not known.
type orphan struct {
	name, requestID string
	cluster         string
	token           uint64
	keepsDelay      bool // the work was interrupted, so the grant is released only if it has no lock delay
}

func (l *Lease) orphan() orphan {
	return orphan{name: baseName(l.name), cluster: l.clusterID, token: l.token}
}

// orphansOf returns all forms in which a grant may be remembered.
func orphansOf(name, requestID, cluster string, token uint64) []orphan {
	name = baseName(name)
	return []orphan{
		{name: name, requestID: requestID},
		{name: name, cluster: cluster, token: token},
		{name: name, cluster: cluster, token: token, keepsDelay: true},
	}
}

// maxOrphans limits the memory for orphans. The grant of a forgotten orphan expires after its TTL.
const maxOrphans = 1000

// orphanList holds the orphans of a client.
type orphanList struct {
	mu       sync.Mutex // guards the fields below
	all      []orphan   // oldest first
	due      []string   // the names that the sweeper must check
	sweeping bool
}

func (list *orphanList) add(o orphan) {
	list.mu.Lock()
	defer list.mu.Unlock()
	if len(list.all) == maxOrphans {
		list.all = slices.Delete(list.all, 0, 1)
	}
	list.all = append(list.all, o)
}

func (list *orphanList) forget(settled ...orphan) {
	list.mu.Lock()
	defer list.mu.Unlock()
	list.all = slices.DeleteFunc(list.all, func(o orphan) bool { return slices.Contains(settled, o) })
}

func (list *orphanList) containsAny(wanted ...orphan) bool {
	list.mu.Lock()
	defer list.mu.Unlock()
	return slices.ContainsFunc(list.all, func(o orphan) bool { return slices.Contains(wanted, o) })
}

func (list *orphanList) has(name string) bool {
	list.mu.Lock()
	defer list.mu.Unlock()
	return list.hasLocked(name)
}

func (list *orphanList) hasLocked(name string) bool {
	return slices.ContainsFunc(list.all, func(o orphan) bool { return o.name == name })
}

// markDue queues a name that has an orphan, and reports whether the caller must start the sweeper.
func (list *orphanList) markDue(name string) (start bool) {
	list.mu.Lock()
	defer list.mu.Unlock()
	if len(list.due) >= maxOrphans || slices.Contains(list.due, name) || !list.hasLocked(name) {
		return false
	}
	list.due = append(list.due, name)
	start, list.sweeping = !list.sweeping, true
	return start
}

// nextDue removes the first name from the queue. If there is none, sweeping ends.
func (list *orphanList) nextDue() (name string, ok bool) {
	list.mu.Lock()
	defer list.mu.Unlock()
	if list.sweeping = len(list.due) > 0; list.sweeping {
		name, list.due = list.due[0], list.due[1:]
	}
	return name, list.sweeping
}

// sweep makes the sweeper release the live grant of a name if that grant is an orphan.
func (c *Client) sweep(name string) {
	if !c.orphans.markDue(name) || !c.tasks.enter() {
		return
	}
	go func() {
		defer c.tasks.leave()
		for name, ok := c.orphans.nextDue(); ok && c.tasks.ctx.Err() == nil; name, ok = c.orphans.nextDue() {
			l, err := c.api.Lease(c.tasks.ctx, name, Linearizable)
			if err == nil {
				_, err = c.releaseIfOrphan(c.tasks.ctx, l)
			}
			if isOutage(err) && sleep(c.tasks.ctx, maxBackoff) {
				c.orphans.markDue(name)
			}
		}
	}()
}

// isOutage reports whether a call has failed because the cluster could not serve it at that time.
func isOutage(err error) bool {
	return is(err, ErrUnavailable) || is(err, ErrUnknown) || isOverLimit(err)
}

// releaseIfOrphan releases the grant that l shows if it is an orphan, and reports whether that grant
// has ended. For a shared lease, it does so for each slot.
func (c *Client) releaseIfOrphan(ctx context.Context, l wire.Lease) (ended bool, err error) {
	if l.State == wire.StateShared && c.orphans.has(l.Name) {
		slots, err := c.api.slotsOf(ctx, l.Name, time.Time{})
		for _, slot := range slots {
			slot.ClusterID = l.ClusterID
			released, releaseErr := c.releaseIfOrphan(ctx, slot)
			ended, err = ended || released, cmp.Or(err, releaseErr)
		}
		return ended, err
	}
	same := orphansOf(l.Name, l.RequestID, l.ClusterID, l.Token)
	if l.LockDelayMillis > 0 {
		same = slices.DeleteFunc(same, func(o orphan) bool { return o.keepsDelay })
	}
	if l.Holder != c.holder || !c.orphans.containsAny(same...) {
		return false, nil
	}
	err = c.releaseGrant(ctx, l.ClusterID, wire.ReleaseRequest{Name: l.Name, Holder: l.Holder, Token: l.Token}, releaseTimeout)
	if err != nil && !is(err, ErrLost) {
		return false, err
	}
	c.orphans.forget(same...)
	return true, nil
}

// releaseOwnOrphan checks whether an acquire was refused because of an orphan of this client. If so,
// it releases that grant and reports whether the grant has ended.
func (c *Client) releaseOwnOrphan(ctx context.Context, err error) bool {
	refusal, ok := errors.AsType[*Error](err)
	if !ok || !is(err, ErrHeld) || refusal.Lease == nil {
		return false
	}
	ended, _ := c.releaseIfOrphan(ctx, *refusal.Lease) // the caller returns the refusal
	return ended
}

// mayHaveLeftOrphan reports whether a failed acquire may have left an orphan or a queue position.
// That is possible even if the acquire got a response. After a 503 or a redirect, the request keeps
// its queue position. A 200 with an unexpected body comes from another service, which may have
// forwarded the request to leasehold. After a refusal, another attempt may still take effect.
func mayHaveLeftOrphan(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.otherAttemptOpen || !e.unsent && (e.Status < 400 || e.Status >= 500))
}

// withdrawInBackground cleans up after an acquire that has received no grant. It looks the request up
// and releases its grant, if any; see [API.Withdraw].
func (c *Client) withdrawInBackground(a wire.AcquireRequest) {
	c.cleanUp(orphan{name: a.Name, requestID: a.RequestID}, func(ctx context.Context) (bool, error) {
		settled, err := c.api.withdraw(ctx, ctx, a, firstLookups)
		if !settled && c.tasks.ctx.Err() == nil {
			return c.api.withdraw(ctx, c.tasks.ctx, a, laterLookups)
		}
		return settled, err
	})
}

// releaseInBackground cleans up after an acquire that has received a grant but cannot return it.
func (c *Client) releaseInBackground(l *Lease) {
	c.cleanUp(l.orphan(), func(ctx context.Context) (bool, error) {
		err := c.releaseGrant(ctx, l.clusterID, wire.ReleaseRequest{Name: l.name, Holder: c.holder, Token: l.token}, releaseTimeout)
		return err == nil || is(err, ErrLost), err
	})
}

// cleanUp remembers an orphan, and runs settle in the background. [Client.Close] waits for it.
func (c *Client) cleanUp(o orphan, settle func(context.Context) (settled bool, err error)) {
	c.orphans.add(o)
	c.tasks.inFlight.Go(func() {
		settled, err := settle(c.cleanupCtx)
		switch {
		case settled:
			c.orphans.forget(o)
		case err != nil && !c.isClosed(err):
			c.reporter.report(fmt.Errorf("withdraw an abandoned acquire of %s: %w", o.name, err))
			c.sweep(o.name)
		}
	})
}
