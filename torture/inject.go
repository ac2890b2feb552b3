package torture

import (
	"context"
	"errors"
	"fmt"
	"os"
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

// exitPermanent is the exit code by which "leasehold serve" says that a restart is useless.
const exitPermanent = 78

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

func (r *realNodes) Running(id string) bool { return r.cluster.Node(id).Running() }

// Start aborts the run if the node fails to start ten times.
func (r *realNodes) Start(ctx context.Context, id string) {
	n := r.cluster.Node(id)
	var err error
	for range 10 {
		if ctx.Err() != nil {
			return
		}
		if err = r.cluster.startNode(ctx, n); err == nil || ctx.Err() != nil {
			return
		}
		n.Kill()
		kind := "no start"
		if wasRemoved(n) {
			kind = string(faults.Replace)
			r.Wipe(id)
		}
		r.log.Add(history.Fault{From: r.log.Now(), To: r.log.Now(), Kind: kind, Nodes: []string{id}, Detail: err.Error()})
		work.Sleep(ctx, nemesis.RestartDelay)
	}
	if n.Process().State().ExitCode() == exitPermanent {
		err = fmt.Errorf("%w: %w", errNoRestart, err)
	}
	r.abort(fmt.Errorf("restart node %s: %w", id, err))
}

func (r *realNodes) Wait(ctx context.Context, id string) (kind, detail string) {
	n := r.cluster.Node(id)
	select {
	case <-n.Process().Done():
	case <-ctx.Done():
	}
	if wasRemoved(n) {
		return string(faults.Replace), n.LastLine()
	}
	return "failed", n.LastLine()
}

// wasRemoved reports whether the last process exited because the node is no longer a member. This
// happens when a delayed removal of the old member hits the node that has replaced it.
func wasRemoved(n *node) bool {
	return strings.Contains(n.LastLine(), " was removed at index ")
}

func (r *realNodes) Stop(step faults.Step) {
	if step.Kind == faults.Stop {
		r.cluster.Node(step.Node).Stop(stopTimeout)
	} else {
		r.Kill(step.Node)
	}
}

func (r *realNodes) Kill(id string) { r.cluster.Node(id).Kill() }

func (r *realNodes) Wipe(id string) {
	if err := os.RemoveAll(r.cluster.Node(id).Data); err != nil {
		r.abort(err)
	}
}

// Rejoin always returns 0, because polling cannot show exactly when the node began to vote.
func (r *realNodes) Rejoin(ctx context.Context, id string) time.Duration {
	for done := false; !done && ctx.Err() == nil; {
		done = r.tryRejoin(ctx, r.cluster.Node(id))
		work.Sleep(ctx, nemesis.RejoinInterval)
	}
	return 0
}

// tryRejoin reports whether the new member is a voter. If the old member, an unreachable voter with
// the same ID, still exists, tryRejoin removes it.
func (r *realNodes) tryRejoin(ctx context.Context, n *node) bool {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	c, err := r.cluster.API.Members(ctx)
	i := slices.IndexFunc(c.Members, func(m wire.Member) bool { return m.ID == n.ID && m.Suffrage == "voter" })
	if err != nil || i < 0 {
		return false
	}
	reachable := c.Members[i].Reachable != nil && *c.Members[i].Reachable
	if !reachable {
		_, _ = r.cluster.API.RemoveNode(ctx, n.ID) // the next attempt repeats a failed removal
	}
	s, err := r.cluster.API.Status(ctx, n.Address) // the leader's information may be a second old
	return reachable && err == nil && s.Role != "starting"
}

// Inject is never exact, because signals and requests take effect after an unknown delay.
func (r *realNodes) Inject(ctx context.Context, step faults.Step) (exact bool, err error) {
	n := r.cluster.Node(step.Node)
	switch step.Kind {
	case faults.Pause:
		err = pause(ctx, n, step.Duration())
	case faults.Transfer:
		ctx, cancel := context.WithTimeout(ctx, memberTimeout)
		defer cancel()
		_, err = r.cluster.API.Transfer(ctx, "")
	default:
		err = r.request(ctx, n, step.Fault)
	}
	return false, err
}

// pause suspends the process for d, as a busy machine or a debugger might.
func pause(ctx context.Context, n *node, d time.Duration) error {
	p := n.Process()
	if p.Exited() {
		return nemesis.ErrDown
	}
	p.Pause()
	work.Sleep(ctx, d)
	if p.Exited() {
		return os.ErrProcessDone
	}
	p.Resume()
	return nil
}

// request makes a node inject a fault into itself, and waits until the fault has ended.
func (r *realNodes) request(ctx context.Context, n *node, f faults.Fault) error {
	attempt, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	begun, err := r.cluster.API.BeginFault(attempt, n.Address, wire.FaultRequest{Fault: f})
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
		_, _ = r.cluster.API.HealFault(heal, n.Address, begun.ID) // the fault also ends by itself
	}
	return nil
}

// waitUntilHealed waits for the end of a fault that may or may not have begun. An earlier fault can
// hold the request back and deliver it later, so the wait lasts until the node has no fault at all.
func (r *realNodes) waitUntilHealed(ctx context.Context, n *node, f faults.Fault) {
	for work.Sleep(ctx, f.Duration()) {
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		active, err := r.cluster.API.Faults(attempt, n.Address)
		cancel()
		if !r.Running(n.ID) || err == nil && len(active.Faults) == 0 {
			return
		}
	}
}
