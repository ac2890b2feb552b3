package sim

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/httpapi"
	"leasehold/torture/history"
	"leasehold/torture/internal/nemesis"
	"leasehold/torture/internal/oracle"
	"leasehold/torture/work"
)

// Config describes one simulation.
type Config struct {
	Seed     uint64
	Nodes    int
	Duration time.Duration // in virtual time
	Schedule faults.Schedule
	Slots    bool // whether some clients request slots
}

// slowHeartbeat is the heartbeat timeout of n1 for odd seeds, because operators may give nodes
// different timeouts. If n1 is cut off while it leads, it considers itself the leader long after
// the other nodes have elected a successor.
const slowHeartbeat = 1500 * time.Millisecond

func (c Config) hasSlowNode() bool { return c.Seed%2 == 1 }

// hasFastFailover reports whether a node runs with fast failover. Of five consecutive seeds, two have
// it on, two leave every crash to Raft's timers, and one is mixed. The period is coprime to those of
// the other choices by seed, so that all combinations occur.
func (c Config) hasFastFailover(id string) bool {
	return [...]bool{false, true, false, true, id != "n2"}[c.Seed%5]
}

// faultsAllowed returns a function that reports whether unscheduled crashes and write failures may
// occur at the current time.
func (c Config) faultsAllowed(log *work.Log) func() bool {
	from, to := time.Duration(0), c.Duration-recoveryTime-nemesis.RestartDelay
	if c.Duration >= longRun {
		from = firstFault + badDisksFor
	}
	return func() bool { return len(c.Schedule) > 0 && log.Now() >= from && log.Now() < to }
}

// recoveryTime is the period without faults at the end of a simulation.
const recoveryTime = 15 * time.Second

// latency is the delay of every link between two nodes.
const latency = 200 * time.Microsecond

// Outcome is what a simulation has recorded.
type Outcome struct {
	Config  Config
	History *history.History
	// Failures are violations of Raft's invariants, failed checks of package clustertest, and
	// failures of the simulation itself.
	Failures []string
	// Skipped describes the steps that could not be injected, with the reason for each.
	Skipped   []string
	Snapshots int // number of snapshots that the nodes took themselves
}

// Run runs one simulation. It reports failures in the Outcome; only a panic in the bubble fails t.
func Run(t *testing.T, cfg Config) (out Outcome) {
	out.Config = cfg
	defer func() {
		// Package synctest panics if all remaining goroutines of the bubble are blocked.
		if left := recover(); left != nil {
			out.Failures = append(out.Failures, fmt.Sprint(left))
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		q := &recordingTB{TB: t}
		s := &simulation{cfg: cfg, checker: oracle.New(), log: work.NewLog(history.NewRecorder(nil)), injectors: make(map[string]*lab.Injector), processes: make(map[string]*process)}
		q.guard(func() { s.run(q) })
		s.reportInvariants(q)
		q.finish()
		out.History, out.Failures = s.log.History(), q.failed()
		if s.nemesis != nil {
			out.Skipped, out.Snapshots = s.nemesis.Skipped(), int(s.watcher.snapshots)
		}
	})
	return out
}

// simulation holds the state of one call of [Run].
type simulation struct {
	cfg     Config
	log     *work.Log
	cluster *clustertest.Cluster
	watcher *watcher
	checker *oracle.Checker
	nodes   *simulatedNodes
	nemesis *nemesis.Nemesis

	mu        sync.Mutex               // guards the fields below
	injectors map[string]*lab.Injector // latest injector of each node
	processes map[string]*process      // latest process of each node
	starts    uint64                   // number of processes so far
}

func (s *simulation) run(t testing.TB) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	ids := NodeIDs(s.cfg.Nodes)
	s.watcher = newWatcher(s.log, ids)
	s.cluster = clustertest.Prepare(t, s.cfg.Nodes, clustertest.Options{Configure: s.configure, Serve: s.serve(t), Lab: true, Seed: s.cfg.Seed})
	for i, id := range ids {
		if i%2 == 0 { // each cluster has both kinds of log store
			s.cluster.SetDisk(id, clustertest.NewDiskInSegments(s.cfg.Seed+uint64(i)))
		}
	}
	s.watcher.cluster = s.cluster
	s.nodes = &simulatedNodes{cluster: s.cluster, ids: ids, log: s.log, process: s.process, started: s.watcher.readOldLog}
	s.nemesis = nemesis.New(s.nodes, ids, s.log)
	s.nodes.replacing = s.nemesis.Replacing
	var background sync.WaitGroup
	defer s.nemesis.Wait()
	defer background.Wait()
	defer cancel()
	for _, id := range ids {
		s.nodes.Start(ctx, id)
		s.nemesis.Supervise(ctx, id)
	}
	// Without latency, a loop over the network would take no virtual time and never end. For example,
	// a leader resends its snapshot to a node whose log extends beyond that snapshot until there is a
	// newer snapshot.
	s.cluster.DelayAll(latency)
	s.cluster.Leader()
	s.log.Add(history.Run{Title: "simulation", Seed: s.cfg.Seed})

	background.Go(func() { s.watcher.watch(ctx, ids) })
	background.Go(func() { s.nemesis.Play(ctx, s.cfg.Schedule) })
	w := work.DefaultConfig()
	w.Seed, w.Log, w.Until = s.cfg.Seed, s.log, s.cfg.Duration
	w.Servers, w.Dial = servers(ids), s.dial
	w.Slots = s.cfg.Slots
	if err := work.Run(ctx, w); err != nil {
		t.Error(err)
	}
	s.end(t, ids)
}

// end waits until all nodes have applied the same entries, and reads the rest of their logs.
func (s *simulation) end(t testing.TB, ids []string) {
	s.cluster.Leader()
	s.cluster.Until("all nodes have applied the same entries", func() bool { return s.watcher.sameIndex(ids) })
	for _, id := range ids {
		s.watcher.sample(id)
		if err := s.watcher.collect(id); err != nil {
			t.Errorf("the log of %s: %v", id, err)
		}
	}
	s.nemesis.RecordQuorumLoss()
	s.log.Add(history.End{At: s.log.Now(), LogComplete: true})
}

// configure is called before each start of a node. It makes snapshots frequent, and connects the
// node to a new process, the oracle and the watcher.
func (s *simulation) configure(c *cluster.Config) {
	if s.cfg.hasSlowNode() && c.ID == "n1" {
		c.HeartbeatTimeout, c.ElectionTimeout = slowHeartbeat, slowHeartbeat
	}
	c.FastFailover = s.cfg.hasFastFailover(c.ID)
	c.SnapshotThreshold, c.TrailingLogs, c.SnapshotInterval = 64, 16, time.Second
	w := work.DefaultConfig()
	c.MaxTTL, c.MaxWaiters = w.LongestTTL, w.Waiters
	if id := s.cluster.Disk(c.ID).Identity(); id.Formed || id.JoinedAt != 0 {
		c.Founders = nil // only the first start needs the initial members
	}
	p, o := s.nextProcess(c), s.checker.Start(c.ID)
	c.Disk = &crashableDisk{s.cluster.Disk(c.ID), p, o}
	c.Network = &crashableNetwork{c.Network, p}
	s.watcher.configure(c, o)
	s.nodes.restoreDiskFaults(c.ID, c.Lab)
}

// nextProcess creates the process for a node that is about to start. If the schedule is not empty,
// one of the initial processes crashes at one of its first writes.
func (s *simulation) nextProcess(c *cluster.Config) *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.starts++
	id, address := c.ID, c.Address
	p := newProcess(s.cfg.Seed<<16+s.starts, hooks{
		cut:           func() { s.cluster.Net.Crash(address) },
		faultsAllowed: s.cfg.faultsAllowed(s.log),
		failed: func(w writeKind) {
			s.log.Add(history.Fault{From: s.log.Now(), To: s.log.Now(), Kind: "bad write", Nodes: []string{id}, Detail: string(w)})
		},
		newTerm: func(p *process) { s.nodes.deliverOverdue(id, p) },
	})
	if len(s.cfg.Schedule) > 0 && s.starts == 1+s.cfg.Seed%uint64(s.cfg.Nodes) {
		p.crashPoint.Store(drawCrashPoint(p.rand, bootstrapWrites))
	}
	s.injectors[c.ID], s.processes[c.ID] = c.Lab, p
	return p
}

// process returns the current or most recent process of a node.
func (s *simulation) process(id string) *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.processes[id]
}

// serve returns a function that creates the real HTTP API for a node.
func (s *simulation) serve(t testing.TB) func(*cluster.Node) http.Handler {
	return func(n *cluster.Node) http.Handler {
		cfg := httpapi.DefaultConfig()
		s.mu.Lock()
		cfg.Backend, cfg.Lab = &backend{n, s.watcher}, s.injectors[n.ID()]
		s.mu.Unlock()
		cfg.MaxTTL = work.DefaultConfig().LongestTTL
		server, err := httpapi.New(cfg)
		if err != nil {
			t.Error(err)
		}
		return server
	}
}

// dial returns the function with which a client connects to the in-memory network.
func (s *simulation) dial(client string) work.Dial {
	host := s.cluster.Net.Host(client + ":1")
	return func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
}

// NodeIDs returns the IDs of a cluster of n nodes. The maximum is five.
func NodeIDs(n int) []string { return []string{"n1", "n2", "n3", "n4", "n5"}[:n] }

func servers(ids []string) (all []string) {
	for _, id := range ids {
		all = append(all, clustertest.AddressOf(id))
	}
	return all
}
