package cluster_test

import (
	"context"
	"maps"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/transport"
)

// heldDials delays the dials to one address until release is closed.
type heldDials struct {
	transport.Network
	address string
	release <-chan struct{}
	dials   *atomic.Int32 // number of dials to address that have begun
}

func (h heldDials) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address == h.address {
		h.dials.Add(1)
		select {
		case <-h.release:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return h.Network.Dial(ctx, address)
}

// The responses to one round of probes are from different moments. Here n2 hears from n1 before n1
// forms the cluster with n3, and from n3 after n3 has lost its disk.
func TestBootstrap_DiskLostBetweenTwoResponses_FormsOneCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		c := clustertest.Prepare(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = 20*time.Millisecond, 20*time.Millisecond
			if cfg.ID == "n2" {
				cfg.Network = heldDials{cfg.Network, clustertest.AddressOf("n3"), release, new(atomic.Int32)}
			}
		}})
		c.Start("n1")
		c.Start("n3")
		time.Sleep(100 * time.Millisecond)
		n2 := c.Start("n2")
		mustAcquire(t, c.Leader("n1", "n3"), acquire("a", "first", "1", time.Hour))
		c.Crash("n1")
		c.Crash("n3")
		c.Wipe("n3")
		n3 := c.Start("n3")
		close(release)
		time.Sleep(5 * time.Second)
		for _, n := range []*cluster.Node{n2, n3} {
			if _, err := n.Acquire(ctx, acquire("a", "second", "2", time.Hour)); err == nil {
				t.Errorf("%s has granted the lease to a second holder", n.ID())
			}
		}
		c.Crash("n3")
		c.Start("n1")
	})
}

// During one round of probes by n2, n1 forms the cluster and n3 loses its disk. n3 runs an older
// release, whose responses never say that it may be about to form a cluster. So n2 can discover the
// cluster only by another round of probes.
func TestBootstrap_ClusterFormsDuringARound_SavesTheSameInitialMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		address, release := clustertest.AddressOf("n3"), make(chan struct{})
		var dials atomic.Int32
		c := clustertest.Prepare(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n2" {
				cfg.Network = heldDials{cfg.Network, address, release, &dials}
			}
		}})
		startN3 := func(incarnation string) *transport.Transport {
			listed := map[string]string{"n1": clustertest.AddressOf("n1"), "n2": clustertest.AddressOf("n2"), "n3": address}
			return impostor(t, c, address, transport.Hello{ID: "n3", Address: address, Incarnation: incarnation, Listed: listed})
		}
		founders := func(id string) map[string]string { return c.Disk(id).Identity().Founders }
		c.Start("n1")
		c.Start("n2")
		c.Until("n2 has begun its second round of probes", func() bool { return dials.Load() == 2 })
		synctest.Wait() // n1 has responded to n2 that it has no cluster.
		n3 := startN3("lost")
		c.Until("n1 forms the cluster", func() bool { return founders("n1") != nil })
		n3.Close()
		startN3("empty")
		if dials.Load() != 2 {
			t.Fatal("n2 began another round before n3 lost its disk")
		}
		close(release)
		c.Until("n2 saves the initial members", func() bool { return founders("n2") != nil })
		if !maps.Equal(founders("n1"), founders("n2")) {
			t.Errorf("two clusters have formed: n1 saved %v, and n2 saved %v", founders("n1"), founders("n2"))
		}
	})
}

// Both initial members lose their disks, while the nodes that joined later keep a majority. They form
// no second cluster, even if the running nodes reach only one of them.
func TestBootstrap_AllInitialMembersWiped_FormNoSecondCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 2, clustertest.Options{})
		later := []string{"n3", "n4", "n5"}
		for _, id := range later {
			c.Add(id)
			c.Start(id)
		}
		untilMembers(c, "n1 voter, n2 voter, n3 voter, n4 voter, n5 voter")
		time.Sleep(time.Second)
		for _, id := range []string{"n1", "n2"} {
			c.Crash(id)
			c.Wipe(id)
		}
		mustAcquire(t, c.Leader(later...), acquire("a", "first", "1", time.Hour))
		for _, id := range later {
			c.Cut(id, "n2")
			c.Cut("n2", id)
		}
		wiped := []*cluster.Node{c.Start("n2"), c.Start("n1")}
		time.Sleep(10 * time.Second)
		for _, n := range wiped {
			if s := n.Status(); s.Role != cluster.Starting {
				t.Errorf("the wiped node %s has the status %+v, want it to wait", n.ID(), s)
			}
			c.Close(n.ID())
		}
	})
}
