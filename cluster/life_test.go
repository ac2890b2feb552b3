package cluster_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
	"leasehold/transport"
)

// grownFromOne returns a cluster of three voters that n1 formed alone, after n1 has lost its disk.
func grownFromOne(t *testing.T, opts clustertest.Options) *clustertest.Cluster {
	c := clustertest.New(t, 1, opts)
	for _, id := range []string{"n2", "n3"} {
		c.Add(id)
		c.Start(id)
	}
	untilMembers(c, "n1 voter, n2 voter, n3 voter")
	c.Crash("n1")
	c.Wipe("n1")
	c.Leader()
	return c
}

// The sole initial member has lost its disk. It receives probes from its old cluster, so it waits
// instead of forming a new cluster. It remembers those probes after its removal, when no more probes
// arrive, and joins the old cluster.
func TestSoleInitialMember_Wiped_WaitsAndJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := grownFromOne(t, clustertest.Options{})
		n1 := c.Start("n1")
		time.Sleep(5 * time.Second)
		if !isWiped(n1) {
			t.Fatalf("n1 has the status %+v, want it to wait because its disk was lost", n1.Status())
		}
		c.Close("n1")
		mustRemove(t, c.Leader(), "n1")
		time.Sleep(time.Second)
		c.Start("n1")
		untilMembers(c, "n1 voter, n2 voter, n3 voter")
	})
}

// A claim is a probe from a cluster that expects one of its own members at this address (see
// membership/life.go). A claim that arrives while the node is joining that cluster must not stop the node
// afterwards.
func TestSoleInitialMember_ClaimedWhileJoining_KeepsRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := grownFromOne(t, clustertest.Options{})
		c.Disk("n1").Before = func(w clustertest.Write) error {
			if w == clustertest.WriteJoined {
				time.Sleep(time.Second) // the members probe their new nonvoter meanwhile
			}
			return nil
		}
		n1 := c.Start("n1")
		time.Sleep(2 * time.Second)
		mustRemove(t, c.Leader(), "n1")
		time.Sleep(5 * time.Second)
		if err := n1.Ready(); err != nil {
			t.Errorf("n1 is not ready: %v", err)
		}
	})
}

// If the probes of the old cluster arrive only after the wiped node has formed a second cluster, the
// node stops and refuses to restart.
func TestSoleInitialMember_ClaimedLater_Stops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := grownFromOne(t, clustertest.Options{})
		c.Isolate("n1")
		c.Start("n1")
		n1 := c.Leader("n1")
		c.Heal()
		if err := awaitFailure(t, n1); !strings.Contains(err.Error(), "has formed a second cluster") {
			t.Errorf("n1 stopped with %v, want an error about a second cluster", err)
		}
		if _, err := n1.Acquire(ctx, acquire("a", "h", "1", time.Hour)); err == nil {
			t.Error("n1 still grants leases")
		}
		c.Close("n1")
		c.Isolate("n1")
		expectConflict(t, c, "n1", "--join")

		// After the conflict is cleared, the node checks again whether the old cluster is running.
		c.Heal()
		clearConflict(t, c.Disk("n1"))
		expectConflict(t, c, "n1", "has formed a second cluster")
		c.Isolate("n1")
		expectConflict(t, c, "n1", "has formed a second cluster")
	})
}

// A node that is too old to be a peer does not name the member that it dials. Its probes must still keep a
// wiped node from forming a second cluster, or stop that cluster.
func TestSoleInitialMember_ClaimedByATooOldNode_DoesNotServe(t *testing.T) {
	for _, delay := range []time.Duration{0, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := grownFromOne(t, clustertest.Options{})
			c.Crash("n2")
			c.Crash("n3")
			id := c.Disk("n2").Identity()
			hello := transport.Hello{
				ID: id.ID, Address: id.Address, Incarnation: id.Incarnation, ClusterID: id.ClusterID,
				Founders: id.Founders, Listed: id.FoundersAt, Formed: true, Running: true,
			}
			old, err := transport.Open(transport.Config{
				Address: id.Address, Network: c.Net.Host(id.Address),
				Self: func() transport.Hello { return hello }, Admit: func(string, transport.Hello) error { return nil },
			})
			if err != nil {
				t.Fatal(err)
			}
			defer old.Close()
			n1 := c.Start("n1")
			time.Sleep(delay)
			for range 25 {
				if _, err := old.Probe(t.Context(), "n1:8000"); err == nil {
					t.Fatal("n1 has accepted a probe without a level")
				}
				time.Sleep(200 * time.Millisecond)
			}
			if n1.Ready() == nil {
				t.Errorf("n1 serves a second cluster, although probes began after %v", delay)
			}
			c.Close("n1")
		})
	}
}

// If a sole initial member also has --join, it forms no cluster while the --join addresses do not
// respond.
func TestSoleInitialMember_SilentJoinAddresses_Waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := grownFromOne(t, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n1" {
				cfg.Join = []string{clustertest.AddressOf("n2"), clustertest.AddressOf("n3")}
			}
		}})
		c.Isolate("n1")
		n1 := c.Start("n1")
		time.Sleep(10 * time.Second)
		if s := n1.Status(); s.Role != cluster.Starting || !strings.Contains(s.Waiting, "waiting for a response from n2:8000, n3:8000") {
			t.Errorf("n1 has the status %+v, want it to wait for n2 and n3", s)
		}
		c.Close("n1")
	})
}

// restoreAs makes a data directory for a node from a backup.
func restoreAs(t *testing.T, id string, backup func() *lease.Table) *cluster.Folder {
	t.Helper()
	return restoreBackup(t, backup(), id, clustertest.AddressOf(id))
}

// Each restore begins a new life of the cluster, which has the same cluster ID but its own log (see
// membership/life.go). If one backup is restored on every node and the nodes start with their old flags, only
// the first node starts.
func TestRestore_OnEveryNode_StartsOneLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		restored := make(map[string]*cluster.Folder)
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if folder := restored[cfg.ID]; folder != nil {
				cfg.Disk = folder
			}
		}})
		before, backup := c.Leader().Status(), backupOf(t, c.Leader())
		for _, id := range c.Running() {
			c.Crash(id)
			restored[id] = restoreAs(t, id, backup)
		}
		c.Start("n1")
		for _, id := range []string{"n2", "n3"} {
			if _, err := c.TryStart(id); err == nil || !strings.Contains(err.Error(), "n1 at n1:8000 belongs to another life") {
				t.Errorf("starting %s returned %v, want a conflict with the life of n1", id, err)
			}
		}
		if after := c.Leader().Status(); after.ClusterID != before.ClusterID || after.LifeID == before.LifeID || after.LifeID == "" || before.LifeID == "" {
			t.Errorf("the status was %+v before the restore and is %+v after it; want the same cluster ID and a new life ID", before, after)
		}
	})
}

// A restored node knows no other addresses, but receives probes from the cluster as it was before
// the restore. It refuses to start until the operator clears the conflict.
func TestRestore_ProbedByTheOldLife_DoesNotStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var restored *cluster.Folder
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n1" && restored != nil {
				cfg.Disk, cfg.Founders = restored, nil
			}
		}})
		backup := backupOf(t, c.Leader())
		time.Sleep(time.Second)
		c.Crash("n1")
		restored = restoreAs(t, "n1", backup)
		expectConflict(t, c, "n1", "another life")
		c.Isolate("n1")
		expectConflict(t, c, "n1", "another life")
		mustAcquire(t, c.Leader("n2", "n3"), acquire("a", "h", "1", time.Hour))

		c.Crash("n2")
		c.Crash("n3")
		if _, err := restored.ClearConflict(); err != nil {
			t.Fatal(err)
		}
		c.Start("n1")
		c.Leader("n1")
	})
}

// expectConflict starts a node, and checks that it stops with a conflict whose message contains want.
func expectConflict(t *testing.T, c *clustertest.Cluster, id, want string) {
	t.Helper()
	err := startAndAwaitFailure(t, c, id)
	if !asError(err, new(*cluster.ConflictError)) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "clear-conflict") {
		t.Errorf("%s stops with %v, want a conflict with %q", id, err, want)
	}
}

func clearConflict(t *testing.T, d cluster.Disk) {
	t.Helper()
	editIdentity(t, d, func(id *cluster.Identity) { id.Conflict = "" })
}

// restoredOnN1 crashes a cluster of three nodes, and then starts n1 alone from a backup.
func restoredOnN1(t *testing.T) *clustertest.Cluster {
	var restored *cluster.Folder
	c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
		if cfg.ID == "n1" && restored != nil {
			cfg.Disk = restored
		}
	}})
	backup := backupOf(t, c.Leader())
	time.Sleep(time.Second)
	for _, id := range c.Running() {
		c.Crash(id)
	}
	restored = restoreAs(t, "n1", backup)
	c.Start("n1")
	c.Leader("n1")
	return c
}

// Nodes with data from before the restore find the restored node and stop. They also refuse to start
// while the restored node is down.
func TestRestore_OldNodesReturn_StayDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := restoredOnN1(t)
		for _, id := range []string{"n2", "n3"} {
			expectConflict(t, c, id, "later restore")
		}
		c.Stop("n1")
		for _, id := range []string{"n2", "n3"} {
			expectConflict(t, c, id, "later restore")
		}
		c.Start("n1")
		c.Leader("n1")
	})
}

// A node with data from before the restore starts while the restored node is down. It has no quorum,
// so it does not keep the restored node down. It stops when the restored cluster has a second member.
func TestRestore_OldMinorityStartsFirst_Stops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := restoredOnN1(t)
		c.Stop("n1")
		n2 := c.Start("n2")
		time.Sleep(5 * time.Second)
		mustAllServe(t, c.Start("n1"))
		c.Wipe("n3")
		c.Start("n3")
		if err := awaitFailure(t, n2); !asError(err, new(*cluster.ConflictError)) {
			t.Errorf("n2 stops with %v, want a conflict", err)
		}
		c.Close("n2")
		mustAcquire(t, c.Leader("n1"), acquire("a", "h", "1", time.Hour))
		c.Stop("n1")
		expectConflict(t, c, "n2", "later restore")
	})
}

// The operator abandons a restore and starts a majority of the old nodes. The restored node refuses
// to start, both during their election and after it.
func TestRestore_OldLifeHasAQuorum_RestoredNodeStaysDown(t *testing.T) {
	for _, after := range []time.Duration{300 * time.Millisecond, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := restoredOnN1(t)
			c.Stop("n1")
			c.Start("n2")
			c.Start("n3")
			time.Sleep(after)
			expectConflict(t, c, "n1", "another life")
			mustKeepLeadingFor(t, c.Leader(), 5*time.Second)
			c.Crash("n2")
			c.Crash("n3")
			expectConflict(t, c, "n1", "another life")
		})
	}
}

// A node refuses to start if it finds another cluster at the addresses of its --cluster list, even a
// cluster without a quorum. It still refuses when those nodes no longer respond.
func TestStart_OtherClusterInTheList_StaysDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		c.Leader()
		time.Sleep(time.Second)
		c.Stop("n1")
		c.Stop("n2")
		time.Sleep(5 * time.Second)
		editIdentity(t, c.Disk("n1"), func(id *cluster.Identity) { id.ClusterID = "other" })
		expectConflict(t, c, "n1", "belongs to cluster other")
		c.Isolate("n1")
		expectConflict(t, c, "n1", "belongs to cluster other")
	})
}

// Earlier versions saved the addresses of a conflicting cluster's nodes (the claimants), and kept
// them after the operator had stopped that cluster. A node still starts on such a directory.
func TestStart_ClaimantsOfAnEarlierVersion_AreNotAConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		c.Leader()
		c.Stop("n1")
		editIdentity(t, c.Disk("n1"), func(id *cluster.Identity) { id.Claimants = []string{"stopped:8000"} })
		c.Start("n1")
		c.Leader()
	})
}
