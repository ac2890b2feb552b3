package cluster_test

import (
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// splitMove is a cluster of five in which only n2, the leader, and n3 have stored a move of n1. The
// original directory of n1 can still elect a leader with n4 and n5, and its copy does not know that.
type splitMove struct {
	*copyable
	copied string
	// timeouts has the heartbeat and election timeouts for the next start of a node.
	timeouts map[string][2]time.Duration
}

var patient = [2]time.Duration{20 * time.Second, 20 * time.Second}

func newSplitMove(t *testing.T) *splitMove {
	path := filepath.Join(t.TempDir(), "original")
	c := &splitMove{timeouts: map[string][2]time.Duration{"n1": patient, "n2": patient, "n3": patient, "n4": patient}}
	c.copyable = &copyable{clustertest.New(t, 5, clustertest.Options{Configure: func(cfg *cluster.Config) {
		if cfg.ID == "n1" {
			cfg.Disk = &cluster.Folder{Path: path, Logger: hclog.NewNullLogger()}
		}
		if timeouts, ok := c.timeouts[cfg.ID]; ok {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = timeouts[0], timeouts[1]
		}
	}}), t, path}
	transfer(t, c.Cluster, "n2")
	time.Sleep(time.Second)
	c.Stop("n1")
	c.copied = c.copy()
	c.splitAt(clustertest.WriteLog)
	moving := c.openCopy()
	c.Until("n3 has the move", func() bool { return addressOf(c.Node("n3"), "n1") == movedAddress })
	moving.Close()
	return c
}

// splitAt separates n2 and n3 from the others when n2 begins a write.
func (c *splitMove) splitAt(write clustertest.Write) {
	split := sync.OnceFunc(func() {
		c.Net.Partition([]string{"n2:8000", "n3:8000"}, []string{"n1:8000", "n4:8000", "n5:8000", movedAddress})
	})
	c.Disk("n2").Before = func(w clustertest.Write) error {
		if w == write {
			split()
		}
		return nil
	}
}

func (c *splitMove) openCopy() *cluster.Node {
	n, err := c.open(c.copied, movedAddress)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { n.Close() })
	return n
}

// completeWithoutN2 elects n5 with the vote of the original, and lets n5 move the copy. Then n2 is
// the first to reach the copy.
func (c *splitMove) completeWithoutN2() (n5 *cluster.Node) {
	c.Crash("n4") // so that it forgets its leader
	var starts sync.WaitGroup
	starts.Go(func() { c.Start("n1") })
	starts.Go(func() { c.Start("n4") })
	starts.Wait()
	n5 = c.Leader("n5")
	c.Isolate("n2")
	for _, id := range []string{"n4", "n5"} {
		c.Net.Heal("n3:8000", clustertest.AddressOf(id))
		c.Net.Heal(clustertest.AddressOf(id), "n3:8000")
	}
	c.Until("n3 has dropped the move", func() bool { return addressOf(c.Node("n3"), "n1") != movedAddress })
	c.Crash("n1")

	c.Net.Delay("n5:8000", movedAddress, 20*time.Millisecond)
	moving := c.openCopy()
	c.Until("the copy runs", func() bool { return moving.Status().Role != cluster.Starting })
	c.Net.Partition([]string{"n2:8000", movedAddress}, []string{"n3:8000", "n4:8000", "n5:8000"})
	c.Net.Heal("n2:8000", movedAddress)
	c.Net.Heal(movedAddress, "n2:8000")
	time.Sleep(time.Second)
	return n5
}

// The original has helped to depose a leader, so the copy must not complete that leader's majority.
func TestMove_Copy_RefusesADeposedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSplitMove(t)
		n2 := c.Node("n2")
		go n2.Acquire(ctx, acquire("a", "first", "1", time.Hour))
		n5 := c.completeWithoutN2()
		mustAcquire(t, n5, acquire("a", "second", "2", time.Hour))
		if first := token(n2, "a"); first != 0 {
			t.Errorf("the lease has two holders, with the tokens %d and %d", first, token(n5, "a"))
		}
	})
}

// The original has voted in a term, so the copy must not elect a second leader in it.
func TestMove_Copy_DoesNotVoteAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSplitMove(t)
		for _, id := range c.Running() {
			c.Crash(id)
		}
		c.Heal()
		c.Start("n3")
		c.Start("n4")
		c.splitAt(clustertest.WriteTerm) // after the pre-vote
		c.timeouts["n2"] = [2]time.Duration{100 * time.Millisecond, patient[1]}
		n2 := c.Start("n2")
		term := n2.Raft().CurrentTerm() + 1
		c.Until("n3 is asked for its vote", func() bool { return c.Node("n3").Raft().CurrentTerm() == term })
		elected := make(chan raft.Observation, 1)
		n2.Raft().RegisterObserver(raft.NewObserver(elected, false, func(o *raft.Observation) bool { return o.Data == raft.Leader }))
		c.timeouts["n5"] = [2]time.Duration{200 * time.Millisecond, 200 * time.Millisecond}
		c.Start("n5")
		if n5 := c.completeWithoutN2(); n5.Raft().CurrentTerm() != term {
			t.Fatalf("n5 is in term %d, not %d", n5.Raft().CurrentTerm(), term)
		}
		if len(elected) > 0 {
			t.Errorf("term %d has two leaders", term)
		}
	})
}
