package swarm

import (
	"context"
	"fmt"
	"slices"
	"time"

	"leasehold/cluster"
	"leasehold/faults/lab"
	"leasehold/torture/internal/oracle"
)

// machine has a data directory and the flags of a node. Its supervisor keeps a process running on
// it, unless a step holds it down or it is retired.
type machine struct {
	id, address string
	founders    []cluster.Peer // --cluster
	join        []string       // --join
	fast        bool           // --fast-failover
	manual      bool           // --lab-manual
	directory   *directory
	process     *process // nil while the machine is down
	heldDown    int      // by so many steps
	retired     bool     // it never starts again, and its address is free
	slowness
	// mayLeave is set once the operator has moved the machine, or has asked for its removal.
	mayLeave bool
	// corrupt is set once a step has corrupted one of its processes.
	corrupt bool

	// moving is set from a change of its address until the cluster has committed that address.
	moving bool
	// uncertain is set if its address changed again while it was moving. The cluster may then have
	// removed the member that its directory belongs to.
	uncertain bool
	// leftBehind is the machine with the copy of its directory from before its latest move.
	leftBehind *machine
	// stale marks such a machine.
	stale bool
}

// process is one run of a node.
type process struct {
	world   *world
	machine *machine
	address string
	oracle  *oracle.Process
	lab     *lab.Injector // nil unless the machine is in manual mode

	node      *cluster.Node // nil until Open has returned
	dead      bool
	conns     []*conn // the open connections that it has dialed
	ledTerm   uint64  // the latest term in which it has sent as the leader
	ledTerms  int     // the number of terms in which it has done so
	view      view
	lag       lag
	witnesses witnesses
	campaigns campaigns
	support   support
	timers    [1 + maxSlots]sighting // of view.timers
	// isAppending is true while the node writes entries to its log.
	isAppending bool
	// corruptAt is the applied index at which a step has changed the node's state, or 0.
	corruptAt uint64
	// mustStopSince is since when the node has been able to know that it must stop, or 0.
	mustStopSince time.Duration
	// staleVotersSince is when the node began to report other voters than its disk has, or 0.
	staleVotersSince time.Duration
}

// addMachine adds a machine with an empty directory that joins the cluster. It starts once the
// caller has released w.mu.
func (w *world) addMachine(address string) *machine {
	m := &machine{id: fmt.Sprint("n", len(w.machines)+1), address: address, join: addresses, directory: newDirectory()}
	m.fast, m.manual = w.plan.FastFailover.isOn(len(w.machines)), w.plan.Manual.isOn(len(w.machines))
	w.machines = append(w.machines, m)
	go w.start(m)
	return m
}

// machineAt returns the machine that has an address, or nil.
func (w *world) machineAt(address string) *machine {
	for _, m := range w.machines {
		if !m.retired && m.address == address {
			return m
		}
	}
	return nil
}

func (w *world) freeAddresses() []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(a string) bool { return w.machineAt(a) != nil })
}

// running returns the processes whose Open has returned.
func (w *world) running() (all []*process) {
	for _, m := range w.machines {
		if m.process != nil && m.process.node != nil {
			all = append(all, m.process)
		}
	}
	return all
}

// leaders returns the processes of the first cluster that believe that they lead, the one with the
// latest term first. The caller does not hold w.mu.
func (w *world) leaders() (leaders []*process) {
	var running []*process
	w.locked(func() { running = w.running() })
	terms := map[*process]uint64{}
	for _, p := range running {
		if leader, term := p.node.Leader(); leader.ID == p.node.ID() && p.oracle.State().Cluster == 1 {
			leaders, terms[p] = append(leaders, p), term
		}
	}
	slices.SortFunc(leaders, func(a, b *process) int { return int(terms[b]) - int(terms[a]) })
	return leaders
}

// start starts a process on a machine, unless it has one or has to stay down.
func (w *world) start(m *machine) {
	var p *process
	cfg := cluster.DefaultConfig()
	w.locked(func() {
		if m.heldDown > 0 || m.retired || m.process != nil || w.ctx.Err() != nil {
			return
		}
		p = &process{world: w, machine: m, address: m.address, oracle: w.checker.Start(m.id + "@" + m.address)}
		m.process = p
		cfg.ID, cfg.Address, cfg.Join, cfg.FastFailover = m.id, m.address, m.join, m.fast
		cfg.Disk, cfg.Network, cfg.Logger = disk{p, m.directory}, network{w.net.Host(m.address), p}, w.logger(p)
		cfg.Meter, cfg.MaxWaiters = meter{p}, maxWaiters
		if m.manual {
			p.lab = lab.New(nil, w.plan.ClientSeed)
			cfg.Manual, cfg.Lab, cfg.Trace = true, p.lab, true
		}
		// The operator drops --cluster once it no longer describes the node.
		if slices.Contains(m.founders, cluster.Peer{ID: m.id, Address: m.address}) {
			cfg.Founders = m.founders
		} else {
			cfg.Join = addresses
		}
		p.witnesses = w.witnessesAtStart(p, cfg)
	})
	if p == nil {
		return
	}
	if w.plan.SnapshotThreshold > 0 {
		cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.SnapshotInterval = w.plan.SnapshotThreshold, w.plan.TrailingLogs, w.plan.SnapshotInterval
	}
	node, err := cluster.Open(cfg)
	w.change(func() {
		switch {
		case p.dead:
			w.close(node)
		case err != nil:
			w.stopped(p, err)
		default:
			p.node = node
			w.logf("%s runs at %s, fast failover %s", m.id, p.address, onOff(m.fast))
		}
	})
	w.event(NodeStarted, cause{actor: m})
}

// kill ends the process of a machine, as kill -9 does. What is left of the process in memory can no
// longer send or write. It keeps the old directory to read from, and the machine gets a copy.
func (w *world) kill(m *machine) {
	p := m.process
	if p == nil {
		return
	}
	m.process, p.dead = nil, true
	w.net.Crash(p.address)
	if w.ctx.Err() == nil {
		m.directory = w.copyOf(m.directory)
	}
	w.close(p.node)
}

func (w *world) close(node *cluster.Node) {
	if node == nil {
		return
	}
	w.closing++
	go func() {
		_ = node.Close() // a killed process reports nothing
		w.locked(func() { w.closing-- })
	}()
}

// retire kills the process of a machine, and takes the machine away.
func (w *world) retire(m *machine) {
	w.kill(m)
	m.retired, w.vacated = true, m.address
}

// stepDownTimeout is how long an orderly stop waits for the transfer of leadership.
const stepDownTimeout = 5 * time.Second

// whileDown stops a machine, runs f, and starts the machine again. An orderly stop lets the node
// hand leadership over first.
func (w *world) whileDown(m *machine, orderly bool, f func()) {
	var node *cluster.Node
	w.change(func() {
		if m.heldDown++; orderly && m.process != nil && m.process.node != nil {
			node = m.process.node
			w.live.suspended++
		}
	})
	if node != nil {
		ctx, cancel := context.WithTimeout(w.ctx, stepDownTimeout)
		_ = node.StepDown(ctx) // the process ends either way
		cancel()
		w.locked(func() { w.live.suspended-- })
	}
	w.change(func() {
		w.expectFailover(m.process)
		w.kill(m)
	})
	f()
	w.locked(func() { m.heldDown-- })
	go w.start(m)
}
