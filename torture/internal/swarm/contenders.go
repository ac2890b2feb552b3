package swarm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"leasehold/cluster"
	"leasehold/lease"
)

// The contenders are clients that compete for one lease with a short TTL. They share the names of two
// holders and everything that they learn, so their requests often race for the same grant. In some
// plans, they also compete for the slots of the lease. They only record their calls; ledger.go checks them.

// contended is the name of that lease.
const contended = "short"

// nameOf returns the name of a slot of that lease. Slot 0 stands for the lease itself.
func nameOf(slot int) string {
	if slot == 0 {
		return contended
	}
	return lease.SlotName(contended, slot)
}

const (
	// maxSlots is the highest slot that the contenders request.
	maxSlots = 3
	// maxWaiters is small, so that the queue is sometimes full.
	maxWaiters = 2
	// maxContending limits the requests in flight, so that the contenders do not overload a slow cluster.
	maxContending = 6
	// maxAttempts limits the retries of an acquire.
	maxAttempts = 10
)

// call is one request of a contender. An acquire may have several attempts, one after the other.
type call struct {
	id       string // the request ID of an acquire, or the value of a renewal
	attempts int
	// term is the highest term of a node that was called. A later attempt may go to a deposed leader.
	term uint64

	// The fields below describe the latest attempt.
	command        lease.Command
	sent, returned time.Duration
	err            error

	granted *lease.Lease // what the response to a successful acquire has shown

	// isFinal is set once the client has been told that the request cannot take effect after finalAt.
	isFinal bool
	finalAt uint64
}

// contenders sends a few concurrent requests now and then, and soon after some events.
func (w *world) contenders() {
	r := rand.New(rand.NewPCG(w.plan.ClientSeed, 3))
	inFlight := make(chan struct{}, maxContending)
	for w.plan.ContendEvery > 0 && w.ctx.Err() == nil {
		select {
		case <-time.After(logUniform(r, w.plan.ContendEvery/10, w.plan.ContendEvery*5)):
		case <-pick(r, w.wakeContenders, nil):
			w.sleep(w.moment(r))
		case <-w.ctx.Done():
		}
		for range min(1+r.IntN(4), maxContending-len(inFlight)) {
			inFlight <- struct{}{}
			own := rand.New(rand.NewPCG(r.Uint64(), 4))
			go func() {
				w.contend(own)
				<-inFlight
			}()
		}
	}
}

// contend sends one request. A client that then holds the lease often renews it at the last moment.
func (w *world) contend(r *rand.Rand) {
	slot := 0
	if w.plan.Slots {
		slot = r.IntN(1 + maxSlots)
	}
	for draw := drawCommand; ; draw = drawRenewal {
		c := new(call)
		w.locked(func() {
			c.id = fmt.Sprint("c", len(w.ledger.calls))
			c.command = draw(r, c.id, slot, w.ledger.known[slot])
			if acquire, ok := c.command.(lease.Acquire); ok && w.ledger.timingOut {
				// Each reclaim takes a commit of its own, so further reclaims would overload a slow cluster.
				acquire.Reclaim, acquire.ReclaimToken = false, 0
				c.command = acquire
			}
			w.ledger.calls = append(w.ledger.calls, c)
		})
		out, err := w.attempt(r, c, c.command)
		if acquire, ok := c.command.(lease.Acquire); ok && isUnknown(err) {
			out, err = w.retry(r, c, acquire)
		}
		if err != nil || out.Remaining < time.Millisecond || r.IntN(2) == 0 || !w.sleep(out.Remaining-logUniform(r, time.Microsecond, out.Remaining)) {
			return
		}
		_, slot = lease.SplitSlot(out.Result.Name)
	}
}

// retry repeats an acquire whose outcome is unknown, perhaps without its wait, until a leader decides it.
// Some clients look the request up instead.
func (w *world) retry(r *rand.Rand, c *call, acquire lease.Acquire) (out cluster.Outcome, err error) {
	if r.IntN(3) == 0 {
		w.lookUp(r, c)
		return out, c.err
	}
	acquire.Wait = pick(r, 0, acquire.Wait)
	for pause := pick(r, 0, w.moment(r)); w.sleep(pause); pause = writeRetry {
		out, err = w.attempt(r, c, acquire)
		if _, refused := errors.AsType[*cluster.Refusal](err); err == nil || refused || c.attempts > maxAttempts {
			break
		}
	}
	return out, err
}

var errNoLeader = errors.New("no node believes that it leads")

// attempt sends a command to one of the leaders, and records the response. A client that waits in the
// queue sometimes disconnects.
func (w *world) attempt(r *rand.Rand, c *call, command lease.Command) (cluster.Outcome, error) {
	leaders := w.reachableLeaders()
	if len(leaders) == 0 {
		return cluster.Outcome{}, errNoLeader
	}
	p, ctx := pick(r, leaders...), w.ctx
	acquire, _ := command.(lease.Acquire)
	if acquire.Wait > 0 && r.IntN(2) == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer time.AfterFunc(logUniform(r, time.Millisecond, acquire.Wait), cancel).Stop()
		defer cancel()
	}
	_, term := p.node.Leader()
	voters := p.oracle.State().Servers.Voters()
	w.locked(func() { c.attempts, c.command, c.term, c.sent = c.attempts+1, command, max(c.term, term), w.now() })
	if acquire.Wait == 0 && c.attempts == 1 {
		defer time.AfterFunc(responseLimit, func() { p.missesResponse(c) }).Stop()
	}
	out, err := send(ctx, p.node, command)
	if dead := p.ifAlive(func() error {
		w.record(c, out, err)
		if _, isLimit := errors.AsType[*cluster.LimitError](err); isLimit {
			w.checkRoundTrip(p, c.sent, voters)
		}
		return nil
	}); dead != nil {
		return cluster.Outcome{}, &cluster.Unknown{Cause: dead}
	}
	w.verbosef("%s to %s after %v: %s: error %v", c.id, p.machine.id, c.returned-c.sent, describe(command), err)
	return out, err
}

// drawCommand draws a request that refers to the latest grant that the contenders know of a slot.
func drawCommand(r *rand.Rand, id string, slot int, known lease.Grant) lease.Command {
	duration := func() time.Duration {
		return logUniform(r, 100*time.Millisecond, 4*time.Second).Round(time.Millisecond)
	}
	acquire := lease.Acquire{
		Name: contended, Holder: pick(r, "alice", "bob"), RequestID: id,
		TTL: duration(), Wait: pick(r, 0, duration()), LockDelay: pick(r, 0, 0, duration()/time.Millisecond/4*time.Millisecond),
	}
	if slot > 0 {
		acquire.Slots = pick(r, slot, maxSlots)
	}
	switch n := r.IntN(10); {
	case n < 3 || known.Token == 0:
		return acquire
	case n < 5:
		acquire.Holder, acquire.Reclaim, acquire.ReclaimToken = known.Holder, true, known.Token
		return acquire
	case n < 6:
		return pick[lease.Command](r, lease.Release{Name: nameOf(slot), Holder: known.Holder, Token: known.Token}, lease.Revoke{Name: nameOf(slot), Token: known.Token, Reason: "contention"})
	}
	return drawRenewal(r, id, slot, known)
}

func drawRenewal(r *rand.Rand, id string, slot int, known lease.Grant) lease.Command {
	return lease.Renew{Name: nameOf(slot), Holder: known.Holder, Token: known.Token, Value: &id, UnrenewedSince: pick(r, nil, &known.Renewal)}
}

// describe shows a command without the addresses of its fields, which differ from run to run.
func describe(command lease.Command) string {
	fields, _ := json.Marshal(command) // a command has only plain fields
	return fmt.Sprintf("%T%s", command, fields)
}

// send calls a node. The outcome of a refusal describes the lease too.
func send(ctx context.Context, node *cluster.Node, command lease.Command) (out cluster.Outcome, err error) {
	switch c := command.(type) {
	case lease.Acquire:
		out, err = node.Acquire(ctx, c)
	case lease.Renew:
		out, err = node.Renew(ctx, c)
	case lease.Release:
		out, err = node.Release(ctx, c)
	case lease.Revoke:
		out, err = node.Revoke(ctx, c)
	}
	if refusal, ok := errors.AsType[*cluster.Refusal](err); ok {
		out = refusal.Outcome
	}
	return out, err
}

// isUnknown reports whether a request that has failed with err may still take effect.
func isUnknown(err error) bool {
	_, unknown := errors.AsType[*cluster.Unknown](err)
	_, queued := errors.AsType[*cluster.Queued](err)
	return unknown || queued || errors.Is(err, context.Canceled)
}

func isTransferring(err error) bool {
	unavailable, ok := errors.AsType[*cluster.Unavailable](err)
	return ok && unavailable.Reason == cluster.Transferring
}

// lookUp asks a leader what has become of an acquire. A response that does not show it is final.
func (w *world) lookUp(r *rand.Rand, c *call) {
	leaders := w.reachableLeaders()
	if len(leaders) == 0 {
		return
	}
	p := pick(r, leaders...)
	found, read, err := p.node.Requests(w.ctx, cluster.RequestQuery{ID: c.id, Name: contended}, cluster.Linearizable)
	w.verbosef("%s is looked up at %s: %d records, error %v", c.id, p.machine.id, len(found), err)
	w.locked(func() { c.isFinal, c.finalAt = !p.dead && err == nil && len(found) == 0, read.Index })
}
