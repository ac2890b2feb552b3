package cluster_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// stuckMeter blocks a leader's state machine, which calls Led for each entry. It blocks from the
// time when stick is set until resume is closed.
type stuckMeter struct {
	stick  atomic.Bool
	resume chan struct{}
}

func (m *stuckMeter) Proposed(_, _ time.Duration) {}
func (m *stuckMeter) Written(time.Duration)       {}
func (m *stuckMeter) Stalled(time.Duration)       {}
func (m *stuckMeter) Led(lease.Result) {
	if m.stick.Load() {
		<-m.resume
	}
}

// A node is not ready while its state machine is behind, even if Raft has already passed all
// committed entries to it. This happens when a node starts with a long log.
func TestNode_Ready_StateMachineBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &stuckMeter{resume: make(chan struct{})}
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n1" {
				cfg.Meter = m
			}
		}})
		transfer(t, c, "n1")
		n := c.Node("n1")
		m.stick.Store(true)
		n.Propose(acquire("a", "h", "r", time.Hour))
		time.Sleep(100 * time.Millisecond)
		c.Isolate("n1")
		leader := c.Leader("n2", "n3")
		for _, name := range []string{"b", "c", "d"} {
			mustAcquire(t, leader, acquire(name, "h", name, time.Hour))
		}
		c.Heal()
		c.Until("Raft has passed all entries to the state machine", func() bool { return n.Raft().AppliedIndex() >= leader.Applied().Index })
		time.Sleep(3 * time.Second)
		if err := n.Ready(); err == nil {
			t.Errorf("n1 is ready, although it has applied only %d of %d entries", n.Applied().Index, leader.Applied().Index)
		}
		close(m.resume)
		c.Until("n1 is ready", func() bool { return n.Ready() == nil })
	})
}
