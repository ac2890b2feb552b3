package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/faults"
	"leasehold/faults/steps"
	"leasehold/torture/history"
	"leasehold/torture/work"
)

// Cluster is the set of nodes under test. Its methods are called concurrently. In the steps that
// they receive, Node is always a node ID.
type Cluster interface {
	// Leader returns the ID of the current leader, or "" if there is none.
	Leader() string
	// Running reports whether the node has a process.
	Running(id string) bool
	// Start starts the node, and retries until the node runs or ctx ends.
	Start(ctx context.Context, id string)
	// Wait waits until the node's process exits, and returns the kind and the detail of the fault
	// that the history records for the exit. The kind is faults.Replace if the node needs an empty
	// disk. If ctx ends, Wait returns early and its results have no meaning.
	Wait(ctx context.Context, id string) (kind, detail string)
	// Stop ends the node's process as a kill or stop step requires.
	Stop(step faults.Step)
	// Kill ends the node's process immediately, and cleans up if the process has already exited.
	Kill(id string)
	// Wipe empties the disk of a node that is down.
	Wipe(id string)
	// Rejoin removes the member whose disk was wiped, and waits until the node is a voter again. It
	// returns a time up to which the node certainly did not count toward a majority, or 0.
	Rejoin(ctx context.Context, id string) (absentUntil time.Duration)
	// Inject injects any fault other than a kill, a stop or a replacement, and returns when the fault
	// has ended. It reports whether the fault was certainly in effect during the entire call.
	Inject(ctx context.Context, step faults.Step) (exact bool, err error)
}

const (
	// RestartDelay is the time between the exit or failed start of a process and the next start.
	RestartDelay = 500 * time.Millisecond
	// RejoinInterval is the time between two attempts of [Cluster.Rejoin].
	RejoinInterval = 200 * time.Millisecond
)

// ErrDown is the reason for skipping a step whose node is down, or is claimed by another step.
var ErrDown = errors.New("the node was down")

var errReplacing = errors.New("another node was being replaced")

// Nemesis injects the faults of one run.
type Nemesis struct {
	cluster Cluster
	ids     []string
	nodes   map[string]*node
	log     *work.Log

	supervisors sync.WaitGroup
	replacing   atomic.Bool

	mu      sync.Mutex // guards the fields below
	active  []string   // descriptions of the faults in progress
	applied faults.Schedule
	skipped []string
	outages []outage
}

// node holds the right to pause, stop and start one node.
type node struct {
	claim       chan struct{}      // has capacity 1, and is full while the node is claimed
	unsupervise context.CancelFunc // ends the current supervisor; guarded by the claim
}

func (n *node) release() { <-n.claim }

// New returns a Nemesis for the nodes with the given IDs, which records its faults in log. Call
// [Nemesis.Supervise] for each node before [Nemesis.Play].
func New(c Cluster, ids []string, log *work.Log) *Nemesis {
	nm := &Nemesis{cluster: c, ids: ids, nodes: make(map[string]*node), log: log}
	for _, id := range ids {
		nm.nodes[id] = &node{claim: make(chan struct{}, 1)}
	}
	return nm
}

// Play starts each step when it is due, and returns when all faults have ended. If ctx ends, Play
// starts no further step and ends the active faults early.
func (nm *Nemesis) Play(ctx context.Context, schedule faults.Schedule) {
	var running sync.WaitGroup
	defer running.Wait()
	_ = steps.Play(ctx, schedule, nm.log.Now, func(step faults.Step) { // the caller knows why ctx ended
		resolved, err := nm.resolve(step)
		if err != nil {
			nm.skip(step, err)
		}
		for _, one := range resolved {
			running.Go(func() { nm.run(ctx, one) })
		}
	})
}

// resolve returns one step for each selected node. It ignores peers that the cluster does not have,
// so that a schedule for five nodes can also be played on three.
func (nm *Nemesis) resolve(step faults.Step) ([]faults.Step, error) {
	peers := step.Peers
	step.Peers = slices.DeleteFunc(slices.Clone(peers), func(id string) bool { return id != faults.Clients && nm.nodes[id] == nil })
	if len(peers) > 0 && len(step.Peers) == 0 {
		return nil, fmt.Errorf("%s has no link to %v", step.Node, peers)
	}
	return steps.Resolve(step, nm.cluster.Leader(), nm.ids)
}

// run injects the fault of a resolved step, waits for its end, and records it.
func (nm *Nemesis) run(ctx context.Context, step faults.Step) {
	from := nm.log.Now()
	defer nm.markActive(step)()
	var err error
	switch step.Kind {
	case faults.Kill, faults.Stop:
		err = nm.withClaim(step.Node, func() error {
			nm.nodes[step.Node].unsupervise()
			nm.cluster.Stop(step)
			nm.restartAfter(ctx, step.Node, step.Duration())
			return nil
		})
	case faults.Replace:
		err = nm.replace(ctx, step)
	case faults.Pause:
		err = nm.withClaim(step.Node, func() error { return nm.inject(ctx, step) })
	default:
		err = nm.inject(ctx, step)
	}
	if err != nil {
		nm.skip(step, err)
		return
	}
	nm.log.Add(history.Fault{
		From: from, To: nm.log.Now(), Kind: history.KindOf(step.Fault), Nodes: []string{step.Node}, Peers: step.Peers, Detail: step.Fault.String(),
	})
	step.AtMillis = from.Milliseconds()
	nm.mu.Lock()
	defer nm.mu.Unlock()
	nm.applied = append(nm.applied, step)
}

// withClaim calls f with the node claimed. It returns ErrDown if the node is not available.
func (nm *Nemesis) withClaim(id string, f func() error) error {
	select {
	case nm.nodes[id].claim <- struct{}{}:
		defer nm.nodes[id].release()
	default:
		return ErrDown
	}
	if !nm.cluster.Running(id) {
		return ErrDown
	}
	return f()
}

// inject passes a step to the cluster, and records the links that the fault has interrupted.
func (nm *Nemesis) inject(ctx context.Context, step faults.Step) error {
	from := nm.log.Now()
	exact, err := nm.cluster.Inject(ctx, step)
	switch {
	case err != nil:
		return err
	case exact && step.Kind == faults.Cut:
		nm.addOutage(outage{from, nm.log.Now(), step.Node, step.Fault})
	case step.Kind == faults.Pause || touchesClients(step.Fault):
		nm.addOutage(outage{from, nm.log.Now(), step.Node, faults.Fault{Kind: faults.Cut, Peers: []string{faults.Clients}}})
	}
	return nil
}

// replace restarts a node with an empty disk. After the duration of the step, it acts as an
// operator who removes the old member, so that the node can join again.
func (nm *Nemesis) replace(ctx context.Context, step faults.Step) error {
	if !nm.replacing.CompareAndSwap(false, true) {
		return errReplacing
	}
	defer nm.replacing.Store(false)
	id, from := step.Node, nm.log.Now()
	err := nm.withClaim(id, func() error {
		nm.nodes[id].unsupervise()
		nm.cluster.Kill(id)
		nm.cluster.Wipe(id)
		nm.restartAfter(ctx, id, 0)
		return nil
	})
	if err != nil {
		return err
	}
	work.Sleep(ctx, step.Duration())
	nm.addOutage(down(id, from, max(from, nm.cluster.Rejoin(ctx, id))))
	return nil
}

// Replacing reports whether a node is being replaced.
func (nm *Nemesis) Replacing() bool { return nm.replacing.Load() }

// restartAfter leaves a node down for d, and then starts it. The caller holds the node's claim.
func (nm *Nemesis) restartAfter(ctx context.Context, id string, d time.Duration) {
	from := nm.log.Now()
	work.Sleep(ctx, d)
	nm.addOutage(down(id, from, nm.log.Now()))
	nm.cluster.Start(ctx, id)
	nm.Supervise(ctx, id)
}

// Supervise restarts a node that has just been started whenever its process exits, as it does when
// its disk is full. Supervise returns immediately, and the supervision lasts until ctx ends.
func (nm *Nemesis) Supervise(ctx context.Context, id string) {
	n := nm.nodes[id]
	supervising, cancel := context.WithCancel(ctx)
	n.unsupervise = cancel
	nm.supervisors.Go(func() {
		defer cancel()
		kind, detail := nm.cluster.Wait(supervising, id)
		from := nm.log.Now()
		select {
		case n.claim <- struct{}{}:
			defer n.release()
		case <-supervising.Done():
		}
		if supervising.Err() != nil {
			return // a step has stopped the process, or the run has ended
		}
		nm.cluster.Kill(id)
		if kind == string(faults.Replace) {
			nm.cluster.Wipe(id)
		}
		nm.restartAfter(ctx, id, RestartDelay)
		nm.log.Add(history.Fault{From: from, To: nm.log.Now(), Kind: kind, Nodes: []string{id}, Detail: detail})
	})
}

// Wait waits for the supervisors. Call it after their context has ended and Play has returned.
func (nm *Nemesis) Wait() { nm.supervisors.Wait() }

// markActive adds a step to the active faults, and returns a function that removes it.
func (nm *Nemesis) markActive(step faults.Step) (remove func()) {
	text := step.Node + " " + step.Fault.String()
	nm.mu.Lock()
	defer nm.mu.Unlock()
	nm.active = append(nm.active, text)
	return func() {
		nm.mu.Lock()
		defer nm.mu.Unlock()
		i := slices.Index(nm.active, text)
		nm.active = slices.Delete(nm.active, i, i+1)
	}
}

func (nm *Nemesis) skip(step faults.Step, why error) {
	nm.mu.Lock()
	defer nm.mu.Unlock()
	nm.skipped = append(nm.skipped, fmt.Sprintf("%v %s %v: %v", step.At(), step.Node, step.Fault, why))
}

// Active describes the faults that are in progress, in alphabetical order.
func (nm *Nemesis) Active() []string {
	nm.mu.Lock()
	defer nm.mu.Unlock()
	return slices.Sorted(slices.Values(nm.active))
}

// Applied returns the completed steps as a schedule, with node IDs and actual start times.
func (nm *Nemesis) Applied() faults.Schedule {
	nm.mu.Lock()
	defer nm.mu.Unlock()
	return slices.SortedStableFunc(slices.Values(nm.applied), func(a, b faults.Step) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
}

// Skipped describes the steps that could not be injected, with the reason for each.
func (nm *Nemesis) Skipped() []string {
	nm.mu.Lock()
	defer nm.mu.Unlock()
	return slices.Clone(nm.skipped)
}
