package swarm

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/torture/internal/oracle"
	"leasehold/transport/memory"
)

// Outcome is the result of one run.
type Outcome struct {
	Violations []oracle.Violation
	// Trace lists the steps as they happened, and the state of the nodes at each violation.
	Trace []string
	// Duration is the virtual time of the run, and Claimed the part of it in which the cluster was
	// required to serve.
	Duration, Claimed time.Duration
	Grants            int            // acknowledged
	Expiries          int            // of the contenders' grants
	Admits            int            // entries that admitted a waiter to a slot
	EarlyElections    int            // that fast failover has started
	Actions           map[Action]int // that took effect
	Events            map[Event]int
}

// Violates reports whether an oracle has found a violation. The empty name stands for any oracle.
func (o Outcome) Violates(name oracle.Name) bool {
	return slices.ContainsFunc(o.Violations, func(v oracle.Violation) bool { return name == "" || v.Oracle == name })
}

// world is the state of one run. Its goroutines are the player (play), one for each step in
// progress, the monitor, the clients, and those of the nodes, which enter through conn and disk.
type world struct {
	plan    Plan
	net     *memory.Network
	checker *oracle.Checker
	trace   trace
	begun   time.Time
	ctx     context.Context // ends with the run
	abort   context.CancelFunc
	// These signals wake the clients: a change of the world wakes the writer, and an event wakes the
	// reader and the contenders.
	wakeWriter, wakeReader, wakeContenders signal

	// mu guards the fields below, and those of every machine, process and conn. It is never held
	// while waiting or while calling a node, which may hold its own locks when it calls the world.
	mu       sync.Mutex
	machines []*machine
	vacated  string // the address that was given up last
	links    links
	triggers []*trigger
	acting   int      // steps in progress
	previous *machine // the target of the latest step
	closing  int      // processes that have been killed, and whose Close has not returned
	load     workload
	ledger   ledger
	live     liveness
	reached  map[contact]time.Duration // when each machine could last reach each member
	dropped  map[oracle.Member]bool    // the members whose removal some leader has proposed
	actions  map[Action]int
	events   map[Event]int

	added   map[oracle.Member]time.Duration // when a leader first proposed each member
	changes int                             // counts the calls of change

	earlyElections int
	highestTerm    uint64      // that a process of the first cluster has begun
	failover       expectation // of a fast failover
	corrupted      bool        // a step has corrupted a node
	// lostFuture is set if a process was killed during a compaction. Raft may never resolve the future
	// of that snapshot, and the goroutine that waits for it would end only with the process.
	lostFuture bool
}

// addresses is a small pool, so that addresses are reused.
var addresses = []string{"a1:1", "a2:1", "a3:1", "a4:1", "a5:1", "a6:1", "a7:1", "a8:1"}

// Run plays a plan in virtual time. If verbose is set, the trace also has the logs of the nodes and
// the requests between them.
func Run(t *testing.T, plan Plan, verbose bool) (out Outcome) {
	var w *world
	defer func() {
		// The bubble panics if goroutines remain that are blocked permanently.
		if left := recover(); left != nil && !w.lostFuture {
			w.checker.Report(GoroutinesLeft, "%v", left)
		}
		out.Violations, out.Trace = w.checker.Violations(), w.trace.lines
		out.Claimed, out.Grants, out.Actions, out.Events = w.live.claimed, w.load.grants, w.actions, w.events
		out.EarlyElections, out.Expiries, out.Admits = w.earlyElections, w.ledger.expiries, w.ledger.admits
	}()
	synctest.Test(t, func(*testing.T) {
		w = newWorld(plan, verbose)
		w.play()
		out.Duration = w.now()
		w.end()
	})
	return out
}

func newWorld(plan Plan, verbose bool) *world {
	w := &world{
		plan: plan, net: memory.New(), checker: oracle.New(), trace: trace{verbose: verbose}, begun: time.Now(),
		wakeWriter: make(signal, 1), wakeReader: make(signal, 1), wakeContenders: make(signal, 1),
		links: newLinks(), ledger: ledger{promised: map[timerInTerm][]time.Duration{}}, live: liveness{streams: map[stream]*progress{}}, reached: map[contact]time.Duration{},
		dropped: map[oracle.Member]bool{}, added: map[oracle.Member]time.Duration{}, actions: map[Action]int{}, events: map[Event]int{},
	}
	w.ctx, w.abort = context.WithCancel(context.Background())
	for _, from := range addresses {
		for _, to := range addresses {
			w.net.Delay(from, to, plan.Latency)
		}
	}
	return w
}

// play starts the cluster and the steps, and returns when the last step has been over for a while.
func (w *world) play() {
	var founders []cluster.Peer
	for i := range w.plan.Founders {
		founders = append(founders, cluster.Peer{ID: fmt.Sprint("n", i+1), Address: addresses[i]})
	}
	w.change(func() {
		for i := range w.plan.Founders + w.plan.Joiners {
			m := w.addMachine(addresses[i])
			if i < len(founders) {
				m.founders, m.join = founders, nil
			}
		}
	})
	go w.monitor()
	go w.writer()
	go w.reader()
	go w.contenders()
	if w.plan.Manual != nil {
		w.locked(func() { w.live.suspended++ })
		go w.student()
	}
	for _, s := range w.plan.Steps {
		if !w.sleep(s.At - w.now()) {
			return
		}
		w.locked(func() {
			if s.On == "" {
				w.begin(s, cause{})
			} else {
				w.triggers = append(w.triggers, &trigger{s.On, s.Skip, func(c cause) { w.begin(s, c) }})
			}
		})
	}
	still := w.plan.still()
	for quiet := time.Duration(0); quiet < still && w.sleep(time.Second); {
		w.locked(func() {
			if quiet += time.Second; w.acting > 0 {
				quiet = 0
			} else if quiet > still/2 {
				w.triggers = nil
			}
		})
	}
}

// end kills all nodes, and waits until everything that can end has ended.
func (w *world) end() {
	w.abort()
	w.locked(func() {
		for _, m := range w.machines {
			w.kill(m)
		}
	})
	w.net.HealAll()
	time.Sleep(time.Minute)
	w.locked(func() {
		w.checkLedger(w.checker.Committed())
		if w.closing > 0 {
			w.checker.Report(GoroutinesLeft, "Close has not returned after a minute on %d nodes", w.closing)
		}
	})
}

// begin runs a step on a goroutine of its own. The caller holds w.mu.
func (w *world) begin(s Step, c cause) {
	w.acting++
	w.load.stepAt = w.now() + s.After
	go func() {
		defer w.locked(func() { w.acting-- })
		if !w.sleep(s.After) {
			return
		}
		a := &act{world: w, step: s, cause: c, rand: rand.New(rand.NewPCG(s.Seed, 1))}
		if a.target = a.chooseTarget(); a.target == nil {
			return
		}
		w.logf("%s %s (%s) for %v", s.Do, a.target.id, s.To, s.For.Round(time.Millisecond))
		if !actions[s.Do](a) {
			w.logf("%s %s is not possible now", s.Do, a.target.id)
			return
		}
		w.logf("%s %s has ended", s.Do, a.target.id)
		w.locked(func() { w.actions[s.Do]++ })
		w.event(StepEnded, cause{actor: a.target})
	}()
}

func (w *world) now() time.Duration { return time.Since(w.begun) }

// sleep waits for d, and reports whether the run continues.
func (w *world) sleep(d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-w.ctx.Done():
		}
	}
	return w.ctx.Err() == nil
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// change runs f, which changes the world, with w.mu held. The cluster gets its full time to recover.
func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.changes++
	w.noteReached()
	f()
	w.noteWitnesses()
	w.noteSupport()
	w.live.calmSince, w.load.changedAt = max(w.live.calmSince, w.now()), w.now()
	w.wakeWriter.raise()
}

// signal wakes one goroutine. It has a capacity of 1.
type signal chan struct{}

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}
