package cluster_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/transport"
)

// smallPackets is a network whose link to n3 drops large packets while isFaulty is set, as a tunnel with a
// wrong MTU does.
type smallPackets struct {
	transport.Network
	isFaulty *atomic.Bool
}

func (n smallPackets) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if err != nil || address != clustertest.AddressOf("n3") {
		return c, err
	}
	return &smallPacketConn{Conn: c, isFaulty: n.isFaulty}, nil
}

type smallPacketConn struct {
	net.Conn
	isFaulty *atomic.Bool
	hasGap   atomic.Bool // TCP delivers nothing that follows a lost packet
}

func (c *smallPacketConn) Write(p []byte) (int, error) {
	if c.hasGap.Load() || c.isFaulty.Load() && len(p) > 1200 {
		c.hasGap.Store(true)
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// expectNobodyStuck fails if any running node reports a stuck voter within the given time.
func expectNobodyStuck(t *testing.T, c *clustertest.Cluster, d time.Duration, when string) {
	t.Helper()
	for began := time.Now(); time.Since(began) < d; time.Sleep(70 * time.Millisecond) {
		for _, id := range c.Running() {
			for _, m := range c.Node(id).Members().Members {
				if m.Waiting != "" {
					t.Fatalf("%s, %s reports after %v that %s %s; want no stuck voter", when, id, time.Since(began), m.ID, m.Waiting)
				}
			}
		}
	}
}

func TestStuck_FollowerRespondsButStoresNothing_IsNamedUntilItCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isFaulty atomic.Bool
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.Network = smallPackets{cfg.Network, &isFaulty}
		}})
		n1 := transfer(t, c, "n1")
		isFaulty.Store(true)
		expectNobodyStuck(t, c, 12*time.Second, "with nothing to store")
		mustBatch(t, n1, acquires("large", 1, 3000))
		expectNobodyStuck(t, c, 9*time.Second, "shortly after the first large entry")

		time.Sleep(2 * time.Second)
		for range 15 { // The leader's retries are not progress.
			members := n1.Members().Members
			if n3 := members[2]; !n3.Reachable || n3.Behind < 1 || !strings.HasPrefix(n3.Waiting, "is stuck") || members[1].Waiting != "" {
				t.Fatalf("the members are %+v, want only n3 to be reachable, behind and stuck", members)
			}
			time.Sleep(time.Second)
		}
		if g := n1.Gauges(); g.Reachable != 3 || g.Stuck != 1 {
			t.Errorf("the gauges count %d reachable and %d stuck voters, want 3 and 1", g.Reachable, g.Stuck)
		}

		isFaulty.Store(false)
		c.Until("n3 is no longer stuck", func() bool { return n1.Members().Members[2].Waiting == "" })
	})
}

func TestStuck_AfterAnElectionOrAnAbsence_NobodyIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		transfer(t, c, "n1")
		c.DelayAll(60 * time.Millisecond) // Probes get responses before the first entries are confirmed.
		expectNobodyStuck(t, c, 12*time.Second, "in an idle cluster")
		c.Crash("n1")
		expectNobodyStuck(t, c, 20*time.Second, "after the leader's crash")
		c.Start("n1")
		expectNobodyStuck(t, c, 12*time.Second, "after the return of n1")
	})
}

func TestStuck_FollowerIsAlwaysBehindUnderLoad_IsNotNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		c.Delay("n1", "n3", 300*time.Millisecond)
		for i := range 200 {
			mustBatch(t, n1, acquires(fmt.Sprint("job", i), 1, 0))
			if c.Node("n3").Status().LastIndex >= n1.Status().LastIndex {
				t.Fatal("n3 is not behind")
			}
			expectNobodyStuck(t, c, time.Millisecond, "under load")
		}
	})
}

func TestStuck_FollowerReceivesASnapshotSlowly_IsNotNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &proxy{to: []string{"n3"}}
		c := clustertest.New(t, 3, p.options(true))
		n1 := leaveBehind(t, c, 100)
		p.rate.Store(15_000)
		defer p.rate.Store(0)
		n3 := c.Start("n3")
		time.Sleep(2 * time.Second)
		before := n3.Status().LastIndex
		expectNobodyStuck(t, c, 15*time.Second, "during the snapshot")
		if m := n1.Members().Members[2]; !m.Reachable || m.Behind < 1 || n3.Status().LastIndex != before {
			t.Errorf("n3 is %+v with the last index %d, want it to respond and still to be at %d", m, n3.Status().LastIndex, before)
		}
	})
}
