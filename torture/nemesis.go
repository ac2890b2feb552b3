package torture

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"leasehold/client"
	"leasehold/faults"
	"leasehold/httpapi/wire"
	"leasehold/torture/history"
	"leasehold/torture/work"
)

// restartAfter is how long after its end a node that has stopped by itself, as it does
// when its disk is full, is started again.
const restartAfter = 500 * time.Millisecond

// errNoRestart means that a node refuses to use its data directory again, as a diverged node does.
// Other failures to start may be caused by the machine, so they lead to no verdict.
var errNoRestart = errors.New("the node has stopped permanently")

// nemesis injects the faults of a schedule into the cluster.
type nemesis struct {
	cluster *cluster
	monitor *monitor
	log     *work.Log

	steps       sync.WaitGroup // under way
	replacing   sync.Mutex     // held while a node is being replaced
	supervisors sync.WaitGroup // one for each start of a node

	mu      sync.Mutex      // guards what follows
	applied faults.Schedule // with the nodes that were found
	skipped []string        // steps that could not be done, and why
	active  map[string]int  // faults that are on now, in words
	err     error           // the first that ends the run
	failed  chan struct{}   // closed with err
}

func newNemesis(c *cluster, w *monitor, log *work.Log) *nemesis {
	return &nemesis{cluster: c, monitor: w, log: log, active: make(map[string]int), failed: make(chan struct{})}
}

// play returns when all steps are over.
func (nm *nemesis) play(ctx context.Context, s faults.Schedule) {
	for _, step := range s {
		if !work.Sleep(ctx, step.At()-nm.log.Now()) {
			break
		}
		nm.begin(ctx, step)
	}
	nm.steps.Wait()
}

// start starts a step on the nodes that it is for.
func (nm *nemesis) begin(ctx context.Context, step faults.Step) {
	ids, err := faults.Resolve(step.Node, nm.monitor.leader(), nm.cluster.ids())
	if err != nil {
		nm.skip(step, err)
		return
	}
	outage := &outage{down: len(ids)}
	if majority := len(nm.cluster.nodes)/2 + 1; len(ids) < majority || step.Kind != faults.Kill && step.Kind != faults.Stop {
		outage = nil
	}
	for _, id := range ids {
		one := step
		one.Node, one.AtMillis = id, nm.log.Now().Milliseconds()
		if len(step.Peers) > 0 {
			if one.Peers = nm.others(id, step.Peers); len(one.Peers) == 0 { // which would mean all others
				nm.skip(one, fmt.Errorf("%s has no link to %v", id, step.Peers))
				continue
			}
		}
		nm.steps.Go(func() { nm.inject(ctx, one, outage) })
	}
}

// others are the peers that there are, without the node itself.
func (nm *nemesis) others(id string, peers []string) []string {
	return slices.DeleteFunc(slices.Clone(peers), func(peer string) bool {
		return peer == id || peer != faults.Clients && nm.cluster.node(peer) == nil
	})
}

// inject injects the fault of a step into one node, and returns when it is healed.
func (nm *nemesis) inject(ctx context.Context, step faults.Step, g *outage) {
	n, from := nm.cluster.node(step.Node), nm.log.Now()
	active := step.Node + " " + step.Fault.String()
	nm.count(active, 1)
	defer nm.count(active, -1)
	var err error
	switch step.Kind {
	case faults.Kill:
		err = nm.down(ctx, step, n, n.kill, g)
	case faults.Stop:
		err = nm.down(ctx, step, n, n.stop, g)
	case faults.Pause:
		err = nm.pause(ctx, step, n)
	case faults.Replace:
		err = nm.replace(ctx, step, n)
	case faults.Transfer:
		err = nm.transfer(ctx, step)
	default:
		err = nm.request(ctx, step, n)
	}
	if err != nil {
		nm.skip(step, err)
		return
	}
	nm.log.Add(history.Fault{
		From: from, To: nm.log.Now(), Kind: history.KindOf(step.Fault), Nodes: []string{n.id}, Peers: step.Peers, Detail: step.Fault.String(),
	})
}

var (
	errDown      = errors.New("the node was down")
	errReplacing = errors.New("another node was being replaced")
)

// down takes a node down for some time.
func (nm *nemesis) down(ctx context.Context, step faults.Step, n *node, how func(), g *outage) error {
	if !n.claim() {
		g.skipped()
		return errDown
	}
	defer n.free()
	nm.record(step)
	how()
	g.isDown(nm.log.Now())
	work.Sleep(ctx, step.Duration())
	if from, ok := g.end(); ok {
		nm.log.Add(history.Fault{From: from, To: nm.log.Now(), Kind: "no quorum", NoQuorum: true})
	}
	nm.start(ctx, n)
	return nil
}

// pause stops a process as a busy machine or a debugger may.
func (nm *nemesis) pause(ctx context.Context, step faults.Step, n *node) error {
	if !n.claim() {
		return errDown
	}
	defer n.free()
	p, _ := n.process()
	if p == nil {
		return errDown
	}
	if err := suspend(p); err != nil {
		return err
	}
	nm.record(step)
	work.Sleep(ctx, step.Duration())
	return resume(p)
}

// request asks a node to inject the fault into itself, and waits until it is over.
func (nm *nemesis) request(ctx context.Context, step faults.Step, n *node) error {
	ask, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	begun, err := nm.cluster.api.BeginFault(ask, n.address, wire.FaultRequest{Fault: step.Fault})
	if errors.Is(err, client.ErrUnknown) {
		nm.record(step)
		nm.waitUntilHealed(ctx, step, n)
		return nil
	}
	if err != nil {
		return err
	}
	nm.record(step)
	if !work.Sleep(ctx, step.Duration()) {
		heal, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_, _ = nm.cluster.api.HealFault(heal, n.address, begun.ID) // it heals by itself
	}
	return nil
}

// waitUntilHealed waits for the end of a fault of which it is not known whether it has begun:
// an earlier one may keep the request back, and let it through at its end.
func (nm *nemesis) waitUntilHealed(ctx context.Context, step faults.Step, n *node) {
	for work.Sleep(ctx, step.Duration()) {
		ask, cancel := context.WithTimeout(ctx, time.Second)
		on, err := nm.cluster.api.Faults(ask, n.address)
		cancel()
		if p, _ := n.process(); p == nil || err == nil && len(on.Faults) == 0 {
			return
		}
	}
}

// start starts a node, and again as long as it cannot. One that never can ends the run.
func (nm *nemesis) start(ctx context.Context, n *node) {
	var err error
	for range 10 {
		if err = nm.cluster.startNode(ctx, n); err == nil {
			nm.supervise(ctx, n)
			return
		}
		if ctx.Err() != nil || errors.Is(err, errStopped) {
			return
		}
		n.kill()
		nm.log.Add(history.Fault{From: nm.log.Now(), To: nm.log.Now(), Kind: nm.kindOfEnd(n, "no start"), Nodes: []string{n.id}, Detail: err.Error()})
		work.Sleep(ctx, restartAfter)
	}
	if n.hasStoppedPermanently() {
		err = fmt.Errorf("%w: %w", errNoRestart, err)
	}
	nm.fail(fmt.Errorf("restart node %s: %w", n.id, err))
}

// supervise starts a node again that stops by itself.
func (nm *nemesis) supervise(ctx context.Context, n *node) {
	_, ended := n.process()
	nm.supervisors.Go(func() {
		select {
		case <-ctx.Done():
			return
		case <-ended:
		}
		n.mu.Lock()
		if n.busy || n.cmd != nil {
			n.mu.Unlock()
			return // it was stopped by us
		}
		n.busy = true
		n.mu.Unlock()
		defer n.free()
		from, why := nm.log.Now(), n.output.lastLine()
		kind := nm.kindOfEnd(n, "failed")
		if work.Sleep(ctx, restartAfter) {
			nm.start(ctx, n)
		}
		nm.log.Add(history.Fault{From: from, To: nm.log.Now(), Kind: kind, Nodes: []string{n.id}, Detail: why})
	})
}

func (nm *nemesis) record(step faults.Step) {
	nm.mu.Lock()
	defer nm.mu.Unlock()
	nm.applied = append(nm.applied, step)
}

func (nm *nemesis) skip(step faults.Step, why error) {
	nm.mu.Lock()
	defer nm.mu.Unlock()
	nm.skipped = append(nm.skipped, fmt.Sprintf("%v %s %v: %v", step.At(), step.Node, step.Fault, why))
}

func (nm *nemesis) fail(err error) {
	nm.mu.Lock()
	defer nm.mu.Unlock()
	if nm.err == nil {
		nm.err = err
		close(nm.failed)
	}
}

func (nm *nemesis) count(what string, by int) {
	nm.mu.Lock()
	defer nm.mu.Unlock()
	if nm.active[what] += by; nm.active[what] == 0 {
		delete(nm.active, what)
	}
}

// activeFaults lists the faults that are on now, in words.
func (nm *nemesis) activeFaults() string {
	nm.mu.Lock()
	defer nm.mu.Unlock()
	var all []string
	for what := range nm.active {
		all = append(all, what)
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}
