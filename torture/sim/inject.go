package sim

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/torture/history"
	"leasehold/torture/internal/nemesis"
	"leasehold/torture/work"
)

// simulatedNodes implements [nemesis.Cluster] for the nodes of a simulation.
type simulatedNodes struct {
	cluster   *clustertest.Cluster
	ids       []string
	log       *work.Log
	process   func(id string) *process // returns the node's current or most recent process
	started   func(*cluster.Node)      // called after each start
	replacing func() bool              // reports whether a node is being replaced

	mu    sync.Mutex    // guards disks
	disks []faults.Step // all disk faults so far, with their actual start times
}

// Leader returns the node that leads in the highest term.
func (sn *simulatedNodes) Leader() (id string) {
	term := uint64(0)
	for _, other := range sn.ids {
		if n := sn.cluster.Node(other); n != nil {
			if s := n.Status(); s.Role == cluster.Leader && s.Term > term {
				id, term = s.ID, s.Term
			}
		}
	}
	return id
}

func (sn *simulatedNodes) Running(id string) bool { return sn.cluster.Node(id) != nil }

func (sn *simulatedNodes) Start(ctx context.Context, id string) {
	for ctx.Err() == nil {
		sn.awaitDisk(ctx, id)
		from := sn.log.Now()
		n, err := sn.tryStart(id)
		if err == nil {
			sn.started(n)
			return
		}
		f := history.Fault{From: from, Kind: "no start", Nodes: []string{id}, Detail: err.Error()}
		p := sn.process(id)
		if p.dead() {
			f.Kind = string(faults.Kill)
		} else if errors.Is(err, errSilent) {
			f.Kind = "silent start"
		}
		p.die()
		sn.cluster.Disk(id).Release()
		work.Sleep(ctx, nemesis.RestartDelay)
		f.To = sn.log.Now()
		sn.log.Add(f)
	}
}

// startTimeout is longer than a node may take to start or to report an error.
const startTimeout = 30 * time.Second

var errSilent = errors.New("the node neither started nor reported an error")

// tryStart starts a node in a separate goroutine, because a failing start may hang or exit its
// goroutine.
func (sn *simulatedNodes) tryStart(id string) (*cluster.Node, error) {
	type result struct {
		node *cluster.Node
		err  error
	}
	ended := make(chan result, 1)
	go func() {
		r := result{err: errSilent}
		defer func() { ended <- r }()
		r.node, r.err = sn.cluster.TryStart(id)
	}()
	select {
	case r := <-ended:
		return r.node, r.err
	case <-time.After(startTimeout):
		return nil, errSilent
	}
}

func (sn *simulatedNodes) Wait(ctx context.Context, id string) (kind, detail string) {
	n, p := sn.cluster.Node(id), sn.process(id)
	if n == nil {
		return "", "" // a step has already stopped the node, so ctx has ended
	}
	select {
	case <-ctx.Done():
		return "", ""
	case <-n.Failed():
	case <-p.died:
	}
	// A removal is expected only during a replacement: a delayed removal of the old member can hit
	// the node that has joined in its place.
	if _, removed := errors.AsType[*cluster.RemovedError](n.Err()); removed && sn.replacing() {
		return string(faults.Replace), "removed while it joined"
	}
	if p.dead() {
		return string(faults.Kill), ""
	}
	return "failed", n.Err().Error()
}

// crashTimeout is how long a killed process may take to reach its crash point. After that time, the
// process crashes wherever it is.
const crashTimeout = 100 * time.Millisecond

// Stop shuts a node down gracefully, or crashes it at one of its next writes.
func (sn *simulatedNodes) Stop(step faults.Step) {
	p := sn.process(step.Node)
	if step.Kind == faults.Stop {
		sn.cluster.Stop(step.Node)
		p.die() // writes that a slow disk has not finished are lost
		return
	}
	p.crashPoint.Store(crashPointOf(step))
	select {
	case <-p.died:
	case <-time.After(crashTimeout):
	}
	sn.Kill(step.Node)
}

func (sn *simulatedNodes) Kill(id string) {
	sn.process(id).die()
	sn.cluster.Crash(id)
}

func (sn *simulatedNodes) Wipe(id string) { sn.cluster.Wipe(id) }

// Inject is always exact, because no virtual time passes while a fault begins or ends.
func (sn *simulatedNodes) Inject(ctx context.Context, step faults.Step) (exact bool, err error) {
	switch step.Kind {
	case faults.SlowFsync, faults.DiskFull:
		sn.injectDiskFault(ctx, step)
	case faults.Transfer:
		err = sn.transfer(ctx, step.Node)
	case faults.Pause:
		// A bubble has no signals, so a pause cuts all links of the node and stops its lease clock.
		peers := slices.DeleteFunc(nodesAndClients(sn.ids), func(id string) bool { return id == step.Node })
		err = sn.injectIntoLab(ctx, step.Node,
			faults.Fault{Kind: faults.Cut, Peers: peers, DurationMillis: step.DurationMillis},
			faults.Fault{Kind: faults.ClockStall, DurationMillis: step.DurationMillis})
	default:
		err = sn.injectIntoLab(ctx, step.Node, step.Fault)
	}
	return true, err
}

// injectIntoLab starts faults on a node's injector, and waits until they have ended.
func (sn *simulatedNodes) injectIntoLab(ctx context.Context, id string, all ...faults.Fault) error {
	injector := sn.cluster.Lab(id)
	if injector == nil || !sn.Running(id) {
		return nemesis.ErrDown
	}
	var active []*lab.Active
	for _, f := range all {
		a, err := injector.Begin(f)
		if err == nil {
			active = append(active, a)
		} else if len(active) == 0 {
			return err
		}
	}
	for _, a := range active {
		select {
		case <-a.Over():
		case <-ctx.Done():
			injector.Heal(a.ID)
		}
	}
	return nil
}
