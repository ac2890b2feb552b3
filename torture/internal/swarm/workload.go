package swarm

import (
	"errors"
	"fmt"
	"math/rand/v2"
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
	stepAt           time.Duration // when the latest step began
	waiting          bool          // the writer has had no write committed since waitingSince
	waitingSince     time.Duration
	lastError        error
}

const (
	writeRetry = 100 * time.Millisecond
	// holdersPerLease is how many consecutive requests compete for the same lease.
	holdersPerLease = 3
	// A batch repeats its requests for leases after leasesPerBatch commands, so that the log grows
	// faster than the state.
	leasesPerBatch = 48
	// eagerPause is the longest pause of an eager writer shortly after a change of the world.
	eagerPause = 500 * time.Millisecond
	// The writer sends no more batches after maxLoad bytes, which keeps a run cheap. An entry counts
	// as entrySize bytes besides its value.
	maxLoad, entrySize = 4 << 20, 1500
)

// writer sends a batch of writes now and then, and further single writes until one is committed.
func (w *world) writer() {
	r := rand.New(rand.NewPCG(w.plan.ClientSeed, 1))
	for w.ctx.Err() == nil {
		count := 1
		w.locked(func() {
			w.load.waiting, w.load.waitingSince, w.load.lastError = true, w.now(), nil
			if w.plan.BatchSize > 0 && w.load.requests*(entrySize+w.plan.ValueSize) < maxLoad && w.load.isDisturbed(w.now()) {
				count = pick(r, 1, w.plan.BatchSize, w.plan.BatchSize)
			}
		})
		for waiting := true; waiting; w.locked(func() { waiting = w.load.waiting }) {
			if w.write(count) {
				count = 1
			}
			if !w.sleep(min(writeRetry, w.plan.WriteEvery)) {
				return
			}
		}
		changed, pause := w.wakeWriter, w.plan.WriteEvery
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

// isDisturbed reports whether a step has begun recently. Large batches are saved for such times.
func (l *workload) isDisturbed(now time.Duration) bool {
	return l.stepAt > 0 && now-l.stepAt < 3*time.Second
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
		first := w.load.requests
		for i := range commands {
			w.load.requests++
			id := fmt.Sprint(w.load.requests)
			commands[i] = lease.Acquire{
				Name: fmt.Sprint("l", (first+i%leasesPerBatch)/holdersPerLease), Holder: id, RequestID: id,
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

// reader reads at every leader soon after each event, such as the beginning of a term.
func (w *world) reader() {
	r := rand.New(rand.NewPCG(w.plan.ClientSeed, 2))
	for {
		select {
		case <-w.wakeReader:
		case <-w.ctx.Done():
			return
		}
		w.sleep(w.moment(r))
		for _, p := range w.reachableLeaders() {
			go w.read(p)
		}
	}
}

// moment draws a delay of at most a few messages and flushes.
func (w *world) moment(r *rand.Rand) time.Duration {
	return logUniform(r, time.Microsecond, 4*(w.plan.Latency+w.plan.Flush))
}

// read reads the lease that was granted last. The result must reflect every entry that some node had
// applied before, because a client may have seen that entry in an event or a stale read.
func (w *world) read(p *process) {
	before, applied := p.oracle.LatestGrant(), w.highestApplied()
	if before.Token == 0 {
		return
	}
	sent, voters := w.now(), p.oracle.State().Servers.Voters()
	view, read, err := p.node.Lease(w.ctx, before.Lease, cluster.Linearizable)
	if err != nil {
		return
	}
	var token uint64
	if view.Lease != nil && view.Lease.Grant != nil {
		token = view.Lease.Grant.Token
	}
	_ = p.ifAlive(func() error { // the response of a killed process reaches nobody
		p.oracle.Read(before, token)
		w.checkRoundTrip(p, sent, voters)
		if read.Index < applied {
			w.checker.Report(StaleRead, "%s serves a read at index %d after a node has applied entry %d", p.machine.id, read.Index, applied)
		}
		return nil
	})
}

// checkRoundTrip checks a response that is based on the leader's state, but has no log entry. The leader
// cannot know that its state is current in less than a round trip, unless it is the only voter.
func (w *world) checkRoundTrip(p *process, sent time.Duration, votersBefore int) {
	if took := w.now() - sent; took < 2*w.plan.Latency && min(votersBefore, p.oracle.State().Servers.Voters()) > 1 {
		w.checker.Report(StaleRead, "%s responds from its own state after %v, which is less than a round trip", p.machine.id, took)
	}
}

// highestApplied returns the highest index that a node of the first cluster has applied. The caller
// does not hold w.mu.
func (w *world) highestApplied() (index uint64) {
	var running []*process
	w.locked(func() { running = w.running() })
	for _, p := range running {
		if p.oracle.State().Cluster == 1 {
			index = max(index, p.node.Applied().Index)
		}
	}
	return index
}
