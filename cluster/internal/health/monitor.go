// Package health decides when a leader should be replaced. A follower starts an election early if a
// majority has lost the leader (fastfailover.go). A node withdraws from leadership (watchdog.go) if it
// has diverged (divergence.go), is unreachable (reachability.go) or cannot commit (stall.go).
//
// Start reading at [Monitor], and continue with watchdog.go or fastfailover.go.
package health

import (
	"context"
	"time"

	"leasehold/cluster/internal/replica"
	"leasehold/fsm"
	"leasehold/lease"
	"leasehold/transport"
)

// Config gives a [Monitor] its settings, and what it needs from package cluster.
type Config struct {
	HeartbeatTimeout time.Duration
	FailoverBound    time.Duration // the time that a quorum is allowed for replacing its leader; a failover can take longer
	MaxRequestDelay  time.Duration // the longest time that [Monitor.DelayRequest] waits
	Manual           bool          // whether the node runs in manual mode

	Machine     *fsm.Machine
	Applied     func() lease.Entry // returns the last entry that Machine has applied
	Leadership  func() *Leadership // returns nil unless this node is the leader
	LateBatches *LateBatches

	Contact  func(id string) replica.Contact // returns what the latest probes showed about a peer
	Responds func(id string) bool            // reports whether a member is reachable, or is this node
	ProbeNow func()                          // probes all peers immediately

	DivergedError func(id string, index uint64) error // creates the error that stops a diverged node
}

// Leadership is a term in which this node is the leader.
type Leadership struct {
	Term      uint64
	IsServing func() bool // reports whether the leader serves requests
	End       func()      // makes the leader stop serving
}

// Monitor watches one node and its leader. Its methods are safe for concurrent use.
type Monitor struct{ node *node }

// node is a replica together with the parts that watch it.
type node struct {
	*replica.Replica
	cfg        Config
	failover   fastFailover // starts an election early if a majority has lost the leader
	watchdog   *watchdog    // decides when this node must not be the leader
	withdrawal withdrawal   // enforces the watchdog's decision
}

// New returns a monitor for r. It starts no goroutines.
func New(r *replica.Replica, cfg Config) Monitor {
	n := &node{Replica: r, cfg: cfg}
	n.watchdog = newWatchdog(n)
	n.withdrawal.node = n
	n.failover.node = n
	return Monitor{n}
}

// RunWatchdog runs the watchdog until ctx ends or the node has diverged. Raft must have started.
func (m Monitor) RunWatchdog(ctx context.Context) { m.node.watchdog.run(ctx) }

// RunFastFailover runs fast failover until ctx ends. Raft must have started.
func (m Monitor) RunFastFailover(ctx context.Context) { m.node.failover.run(ctx) }

// Withdrawn returns why the node has withdrawn or failed, or nil if it may be the leader.
func (m Monitor) Withdrawn() error { return m.node.withdrawal.reason() }

// Withdraw withdraws the node until the watchdog's next check. Only tests call it.
func (m Monitor) Withdraw(cause error) { m.node.withdrawal.begin(cause) }

// Unreachable returns the IDs of the members that this node cannot reach.
func (m Monitor) Unreachable() []string { return m.node.watchdog.reachability.unreachable() }

// DivergedPeers returns the number of members whose state differed at the latest comparison.
func (m Monitor) DivergedPeers() int { return int(m.node.watchdog.divergence.differing.Load()) }

// Report adds to this node's hello what the monitors of the other nodes need to know.
func (m Monitor) Report(h *transport.Hello) {
	h.Marks = m.node.watchdog.divergence.marks()
	h.Unreachable = m.Unreachable()
	h.Crash = m.node.failover.report()
}
