package cluster_test

import (
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// Earlier versions move a member by changing its address in the configuration, and the leader probes
// the old address for a moment afterwards. A node that runs there on the original data directory
// knows nothing of a later leader, so its response must not confirm a read.
func TestMove_DirectoryLeftBehind_ConfirmsNoRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, n3IsImpatient := filepath.Join(t.TempDir(), "original"), false
		c := &copyable{clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n1" {
				cfg.Disk = &cluster.Folder{Path: path, Logger: hclog.NewNullLogger()}
			}
			if cfg.ID == "n3" && n3IsImpatient {
				cfg.HeartbeatTimeout, cfg.ElectionTimeout = 20*time.Millisecond, 20*time.Millisecond
			}
		}}), t, path}
		n2 := transfer(t, c.Cluster, "n2")
		time.Sleep(time.Second)
		c.Stop("n1")
		time.Sleep(time.Second)

		// The node on the original directory starts while n2 is storing the move, and responds to a
		// probe.
		storing := make(chan struct{})
		store := sync.OnceFunc(func() { close(storing) })
		defer store()
		c.Disk("n2").SetBefore(func(clustertest.Write) error {
			<-storing
			return nil
		})
		cfg := cluster.DefaultConfig()
		cfg.ID, cfg.Address, cfg.Network = "n1", movedAddress, c.Net.Host(movedAddress)
		cfg.Disk = &cluster.Folder{Path: c.copy(), Logger: hclog.NewNullLogger()}
		cfg.HeartbeatTimeout = 20 * time.Millisecond
		move := n2.Raft().AddVoter("n1", movedAddress, 0, 0)
		time.Sleep(10 * time.Millisecond)
		c.Start("n1")
		defer c.Crash("n1")
		c.Until("n2 reaches the original", func() bool { return n2.Members().Members[0].Reachable })
		store()
		if err := move.Error(); err != nil {
			t.Fatal(err)
		}
		editIdentity(t, cfg.Disk, func(id *cluster.Identity) { id.Address, id.AddressSince = movedAddress, move.Index() })
		moving, err := cluster.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer moving.Close()

		// n3 and the copy elect a leader before n2 has started to probe the new address of n1.
		c.Crash("n3")
		n3IsImpatient = true
		c.Start("n3")
		c.Net.Partition([]string{clustertest.AddressOf("n1"), clustertest.AddressOf("n2")}, []string{clustertest.AddressOf("n3"), movedAddress})
		c.Until("n3 or the copy grants the lease", func() bool {
			_, atN3 := c.Node("n3").Acquire(ctx, acquire("a", "h", "1", time.Hour))
			_, atCopy := moving.Acquire(ctx, acquire("a", "h", "1", time.Hour))
			return atN3 == nil || atCopy == nil
		})
		if view, _, err := n2.Lease(ctx, "a", cluster.Linearizable); err == nil && view.Lease == nil {
			t.Error("the deposed leader shows the lease as free")
		}
	})
}
