package swarm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"leasehold/cluster"
	"leasehold/lease"
)

// workload is what the clients have done. They are few, because load hides bugs: the next write or
// snapshot often repairs a node that is stuck.
type workload struct {
	requests, grants int
	changedAt        time.Duration // when the world changed last
	waiting          bool          // the writer has had no write committed since waitingSince
	waitingSince     time.Duration
	lastError        error
}

const (
	writeRetry = 100 * time.Millisecond
	// holdersPerLease is how many consecutive requests compete for the same lease.
	holdersPerLease = 3
	// eagerPause is the longest pause of an eager writer shortly after a change of the world.
	eagerPause = 500 * time.Millisecond
)

// writer sends a write now and then, and further writes until one is committed.
func (w *world) writer() {
	for w.ctx.Err() == nil {
		w.locked(func() { w.load.waiting, w.load.waitingSince, w.load.lastError = true, w.now(), nil })
		for waiting := true; waiting; w.locked(func() { waiting = w.load.waiting }) {
			if w.write(1); !w.sleep(min(writeRetry, w.plan.WriteEvery)) {
				return
			}
		}
		changed, pause := w.changed, w.plan.WriteEvery
		w.locked(func() {
			if !w.plan.Eager {
				changed = nil
			} else if w.now()-w.load.changedAt < time.Second {
				pause = min(pause, eagerPause)
			}
		})
		select {
		case <-time.After(pause - writeRetry):
		case <-changed:
		case <-w.ctx.Done():
		}
	}
}

// reachableLeaders returns those leaders that clients can dial. No other fault affects clients, so a
// leader that is cut off from its peers still gets requests.
func (w *world) reachableLeaders() []*process {
	leaders := w.leaders()
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(leaders, func(p *process) bool { return w.links.closed[p.address] > 0 })
}

// write sends count acquires to every node that believes that it leads, and reports whether there
// was one. If there are several, each also gets a read, which a deposed leader must not serve.
func (w *world) write(count int) bool {
	leaders := w.reachableLeaders()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range leaders {
		commands := make([]lease.Command, count)
		for i := range commands {
			w.load.requests++
			id := fmt.Sprint(w.load.requests)
			commands[i] = lease.Acquire{
				Name: fmt.Sprint("l", w.load.requests/holdersPerLease), Holder: id, RequestID: id,
				TTL: 24 * time.Hour, Value: strings.Repeat("v", w.plan.ValueSize),
			}
		}
		go w.acquire(p, commands)
		if len(leaders) > 1 || w.now()-w.load.changedAt < time.Second {
			go w.read(p)
		}
	}
	return len(leaders) > 0
}

func (w *world) acquire(p *process, commands []lease.Command) {
	before := p.oracle.LatestGrant()
	answers, err := p.node.Batch(w.ctx, commands)
	w.mu.Lock()
	defer w.mu.Unlock()
	if p.dead {
		return
	}
	if err != nil {
		w.load.lastError = err
	}
	for _, a := range answers {
		if _, committed := errors.AsType[*cluster.Refusal](a.Err); a.Err != nil && !committed {
			w.load.lastError = a.Err
			continue
		}
		if w.load.waiting = false; a.Err == nil {
			w.load.grants++
			p.oracle.Granted(before, a.Result.Name, a.Result.Entry)
		}
	}
}

// read reads the lease that was granted last.
func (w *world) read(p *process) {
	before := p.oracle.LatestGrant()
	if before.Token == 0 {
		return
	}
	view, _, err := p.node.Lease(w.ctx, before.Lease, cluster.Linearizable)
	if err != nil {
		return
	}
	var token uint64
	if view.Lease != nil && view.Lease.Grant != nil {
		token = view.Lease.Grant.Token
	}
	_ = p.ifAlive(func() error { // the response of a killed process reaches nobody
		p.oracle.Read(before, token)
		return nil
	})
}
