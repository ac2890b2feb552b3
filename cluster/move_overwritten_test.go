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

// crashAtLogWrite starts a node, and crashes it a second into its first write to the log.
func crashAtLogWrite(t *testing.T, c *clustertest.Cluster, id string) {
	t.Helper()
	c.Disk(id).SetBefore(func(w clustertest.Write) error {
		if w != clustertest.WriteLog {
			return nil
		}
		time.Sleep(time.Second)
		return errNoPower
	})
	failure(t, c.Start(id))
	c.Crash(id)
	c.Disk(id).SetBefore(nil)
}

// A move that has reached a majority only in a later term can still be overwritten (figure 8 of the
// Raft paper), here by the directory that was left behind. So it does not let the copy start.
func TestMove_StoredByAMajorityInALaterTerm_Waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, n3Campaigns := filepath.Join(t.TempDir(), "original"), true
		c := &copyable{clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n1" {
				cfg.Disk = &cluster.Folder{Path: path, Logger: hclog.NewNullLogger()}
			}
			if cfg.ID == "n3" && !n3Campaigns {
				cfg.HeartbeatTimeout, cfg.ElectionTimeout = 10*time.Second, 10*time.Second
			}
		}}), t, path}
		n2 := transfer(t, c.Cluster, "n2")
		time.Sleep(time.Second)
		c.Stop("n1")
		copied := c.copy()

		// Only n2 stores the move.
		cut := sync.OnceFunc(func() { c.Cut("n2", "n3") })
		c.Disk("n2").SetBefore(func(w clustertest.Write) error {
			if w == clustertest.WriteLog {
				cut()
			}
			return nil
		})
		moving, err := c.open(copied, movedAddress)
		if err != nil {
			t.Fatal(err)
		}
		c.Until("n2 has the move", func() bool { return addressOf(n2, "n1") == movedAddress })
		moving.Close()
		c.Crash("n2")
		c.Crash("n3")
		c.Heal()
		n3Campaigns = false

		// The original is elected, and only it stores an entry of its term.
		c.Start("n1")
		crashAtLogWrite(t, c.Cluster, "n3")
		c.Crash("n1")

		// n2 is elected, and passes on the move before it has stored an entry of its term.
		n3 := c.Start("n3")
		crashAtLogWrite(t, c.Cluster, "n2")
		if addressOf(n3, "n1") != movedAddress {
			t.Fatal("n3 does not have the move")
		}
		c.Crash("n3")
		c.Start("n3")
		if moving, err = c.open(copied, movedAddress); err != nil {
			t.Fatal(err)
		}
		defer moving.Close()
		time.Sleep(3 * time.Second)

		// The original is elected with n3. The copy must not form a second majority with n2.
		c.Net.Partition([]string{clustertest.AddressOf("n1"), clustertest.AddressOf("n3")}, []string{clustertest.AddressOf("n2"), movedAddress})
		c.Start("n1")
		mustAcquire(t, c.Leader("n1"), acquire("a", "first", "1", time.Hour))
		n2 = c.Start("n2")
		time.Sleep(10 * time.Second)
		if _, err := n2.Acquire(ctx, acquire("a", "second", "2", time.Hour)); err == nil {
			t.Error("the lease has two holders")
		}
		if role := moving.Status().Role; role != cluster.Starting {
			t.Errorf("the copy is a %s", role)
		}
	})
}
