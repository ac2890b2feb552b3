package torture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"leasehold/client"
	"leasehold/faults"
	"leasehold/httpapi/wire"
	"leasehold/torture/history"
	"leasehold/torture/internal/nemesis"
	"leasehold/torture/work"
)

// errNoRestart means that a node refuses to use its data directory again, as a diverged node does.
// Other failures to start may be caused by the machine, so they lead to no verdict.
var errNoRestart = errors.New("the node has stopped permanently")

// memberTimeout limits a leadership transfer, and one attempt to replace a member.
const memberTimeout = 2 * time.Second

// realNodes implements [nemesis.Cluster] with signals and HTTP requests.
type realNodes struct {
	cluster *cluster
	monitor *monitor
	log     *work.Log
	abort   context.CancelCauseFunc // ends the run with an error
}

func (r *realNodes) Leader() string { return r.monitor.leader() }

func (r *realNodes) Running(id string) bool {
	p, _ := r.cluster.node(id).process()
	return p != nil
}

// Start aborts the run if the node fails to start ten times.
func (r *realNodes) Start(ctx context.Context, id string) {
	n := r.cluster.node(id)
	var err error
	for range 10 {
		if ctx.Err() != nil {
			return
		}
		if err = r.cluster.startNode(ctx, n); err == nil || ctx.Err() != nil {
			return
		}
		n.kill()
		kind := "no start"
		if n.wasRemoved() {
			kind = string(faults.Replace)
			r.Wipe(id)
		}
		r.log.Add(history.Fault{From: r.log.Now(), To: r.log.Now(), Kind: kind, Nodes: []string{id}, Detail: err.Error()})
		work.Sleep(ctx, nemesis.RestartDelay)
	}
	if n.hasStoppedPermanently() {
		err = fmt.Errorf("%w: %w", errNoRestart, err)
	}
	r.abort(fmt.Errorf("restart node %s: %w", id, err))
}

func (r *realNodes) Wait(ctx context.Context, id string) (kind, detail string) {
	n := r.cluster.node(id)
	if p, ended := n.process(); p != nil {
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
	if n.wasRemoved() {
		return string(faults.Replace), n.output.lastLine()
	}
	return "failed", n.output.lastLine()
}

// wasRemoved reports whether the last process exited because the node is no longer a member. This
// happens when a delayed removal of the old member hits the node that has replaced it.
func (n *node) wasRemoved() bool {
	return strings.Contains(n.output.lastLine(), " was removed at index ")
}

func (r *realNodes) Stop(step faults.Step) {
	if step.Kind == faults.Stop {
		r.cluster.node(step.Node).stop()
	} else {
		r.Kill(step.Node)
	}
}

func (r *realNodes) Kill(id string) { r.cluster.node(id).kill() }

func (r *realNodes) Wipe(id string) {
	if err := os.RemoveAll(filepath.Join(r.cluster.node(id).dir, "data", id)); err != nil {
		r.abort(err)
	}
}

// Rejoin always returns 0, because polling cannot show exactly when the node began to vote.
func (r *realNodes) Rejoin(ctx context.Context, id string) time.Duration {
	for done := false; !done && ctx.Err() == nil; {
		done = r.tryRejoin(ctx, r.cluster.node(id))
		work.Sleep(ctx, nemesis.RejoinInterval)
	}
	return 0
}

// tryRejoin reports whether the new member is a voter. If the old member, an unreachable voter with
// the same ID, still exists, tryRejoin removes it.
func (r *realNodes) tryRejoin(ctx context.Context, n *node) bool {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	c, err := r.cluster.api.Members(ctx)
	i := slices.IndexFunc(c.Members, func(m wire.Member) bool { return m.ID == n.id && m.Suffrage == "voter" })
	if err != nil || i < 0 {
		return false
	}
	reachable := c.Members[i].Reachable != nil && *c.Members[i].Reachable
	if !reachable {
		_, _ = r.cluster.api.RemoveNode(ctx, n.id) // the next attempt repeats a failed removal
	}
	s, err := r.cluster.api.Status(ctx, n.address) // the leader's information may be a second old
	return reachable && err == nil && s.Role != "starting"
}

// Inject is never exact, because signals and requests take effect after an unknown delay.
func (r *realNodes) Inject(ctx context.Context, step faults.Step) (exact bool, err error) {
	n := r.cluster.node(step.Node)
	switch step.Kind {
	case faults.Pause:
		err = n.pause(ctx, step.Duration())
	case faults.Transfer:
		ctx, cancel := context.WithTimeout(ctx, memberTimeout)
		defer cancel()
		_, err = r.cluster.api.Transfer(ctx, "")
	default:
		err = r.request(ctx, n, step.Fault)
	}
	return false, err
}

// pause suspends the process for d, as a busy machine or a debugger might.
func (n *node) pause(ctx context.Context, d time.Duration) error {
	p, _ := n.process()
	if p == nil {
		return nemesis.ErrDown
	}
	if err := suspend(p); err != nil {
		return err
	}
	work.Sleep(ctx, d)
	return resume(p)
}

// request makes a node inject a fault into itself, and waits until the fault has ended.
func (r *realNodes) request(ctx context.Context, n *node, f faults.Fault) error {
	attempt, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	begun, err := r.cluster.api.BeginFault(attempt, n.address, wire.FaultRequest{Fault: f})
	if errors.Is(err, client.ErrUnknown) {
		r.waitUntilHealed(ctx, n, f)
		return nil
	}
	if err != nil {
		return err
	}
	if !work.Sleep(ctx, f.Duration()) {
		heal, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_, _ = r.cluster.api.HealFault(heal, n.address, begun.ID) // the fault also ends by itself
	}
	return nil
}

// waitUntilHealed waits for the end of a fault that may or may not have begun. An earlier fault can
// hold the request back and deliver it later, so the wait lasts until the node has no fault at all.
func (r *realNodes) waitUntilHealed(ctx context.Context, n *node, f faults.Fault) {
	for work.Sleep(ctx, f.Duration()) {
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		active, err := r.cluster.api.Faults(attempt, n.address)
		cancel()
		if !r.Running(n.id) || err == nil && len(active.Faults) == 0 {
			return
		}
	}
}
