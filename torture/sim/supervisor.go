package sim

import (
	"context"
	"errors"
	"time"

	"leasehold/cluster"
	"leasehold/faults"
	"leasehold/torture/history"
	"leasehold/torture/work"
)

// This file starts and ends the processes of nodes, as systemd and kill would do.

// restartAfter is how long after its end a node that has stopped by itself is started
// again, as a supervisor would do.
const restartAfter = 500 * time.Millisecond

// start starts a node, and again as long as it cannot.
func (nm *nemesis) start(ctx context.Context, id string) {
	for ctx.Err() == nil {
		nm.awaitDisk(ctx, id)
		from := nm.log.Now()
		n, err := nm.tryStart(id)
		if err == nil {
			nm.started(n)
			nm.supervise(ctx, n)
			return
		}
		f := history.Fault{From: from, Kind: "no start", Nodes: []string{id}, Detail: err.Error()}
		p := nm.process(id)
		if p.dead() {
			f.Kind = string(faults.Kill)
		} else if errors.Is(err, errSilent) {
			f.Kind = "silent start"
		}
		p.die()
		nm.cluster.Disk(id).Release()
		work.Sleep(ctx, restartAfter)
		f.To = nm.log.Now()
		nm.log.Add(f)
	}
}

// startTimeout is more than a node may take until it has started, or says why it cannot.
const startTimeout = 30 * time.Second

var errSilent = errors.New("the node neither started nor reported an error")

// tryStart starts a node on a goroutine of its own, for one that cannot start might end it.
func (nm *nemesis) tryStart(id string) (*cluster.Node, error) {
	type result struct {
		node *cluster.Node
		err  error
	}
	ended := make(chan result, 1)
	go func() {
		r := result{err: errSilent}
		defer func() { ended <- r }()
		r.node, r.err = nm.cluster.TryStart(id)
	}()
	select {
	case r := <-ended:
		return r.node, r.err
	case <-time.After(startTimeout):
		return nil, errSilent
	}
}

// supervise starts a node again when it dies, or stops by itself, as it does when its
// disk is full.
func (nm *nemesis) supervise(ctx context.Context, n *cluster.Node) {
	p := nm.process(n.ID())
	nm.guard.Go(func() {
		select {
		case <-ctx.Done():
			return
		case <-n.Failed():
		case <-p.died:
		}
		id := n.ID()
		for !nm.claim(id) { // somebody else stops or starts it
			if work.Sleep(ctx, restartAfter/5); ctx.Err() != nil {
				return
			}
		}
		defer nm.free(id)
		if nm.cluster.Node(id) != n {
			return // and has started it again
		}
		f, how := history.Fault{From: nm.log.Now(), Kind: string(faults.Kill), Nodes: []string{id}}, nm.crash
		if nm.wasRemoved(n) {
			removed(&f)
			how = func(id string) { nm.crash(id); nm.cluster.Wipe(id) }
		} else if !p.dead() {
			f.Kind, f.Detail = "failed", n.Err().Error()
		}
		nm.whileDown(ctx, id, restartAfter, how)
		f.To = nm.log.Now()
		nm.log.Add(f)
	})
}

// crashTimeout is how long a process that is killed has until it makes the write at which it
// is to crash. Then it crashes at once.
const crashTimeout = 100 * time.Millisecond

// kill crashes a process at one of its writes.
func (nm *nemesis) kill(id string, t *crashPoint) {
	p := nm.process(id)
	p.crashPoint.Store(t)
	select {
	case <-p.died:
	case <-time.After(crashTimeout):
	}
	nm.crash(id)
}

// stop ends a process in an orderly way. What a slow disk has not done by then is never done.
func (nm *nemesis) stop(id string) {
	nm.cluster.Stop(id)
	nm.process(id).die()
}

func (nm *nemesis) crash(id string) {
	nm.process(id).die()
	nm.cluster.Crash(id)
}
