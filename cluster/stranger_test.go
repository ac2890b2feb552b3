package cluster_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
	"leasehold/transport"
)

// staleDNS makes some addresses lead to the node at another address.
type staleDNS struct{ records sync.Map }

func (d *staleDNS) configure(cfg *cluster.Config) { cfg.Network = staleNetwork{cfg.Network, d} }

type staleNetwork struct {
	transport.Network
	dns *staleDNS
}

func (n staleNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if other, ok := n.dns.records.Load(address); ok {
		address = other.(string)
	}
	return n.Network.Dial(ctx, address)
}

// openStranger starts a node that does not belong to c, in the same network. With a nil disk, the
// node forms a cluster alone.
func openStranger(t *testing.T, c *clustertest.Cluster, id, address string, disk cluster.Disk) (*cluster.Node, error) {
	cfg := cluster.DefaultConfig()
	cfg.ID, cfg.Address, cfg.Network, cfg.Disk, cfg.Logger = id, address, c.Net.Host(address), disk, hclog.NewNullLogger()
	if disk == nil {
		cfg.Disk, cfg.Founders = clustertest.NewDisk(), []cluster.Peer{{ID: id, Address: address}}
	}
	n, err := cluster.Open(cfg)
	if err == nil {
		t.Cleanup(func() { n.Close() })
	}
	return n, err
}

// servingStranger is like openStranger, but waits until the node serves.
func servingStranger(t *testing.T, c *clustertest.Cluster, id, address string, disk cluster.Disk) *cluster.Node {
	t.Helper()
	n, err := openStranger(t, c, id, address, disk)
	if err != nil {
		t.Fatalf("start %s at %s: %v", id, address, err)
	}
	c.Until("the stranger serves", func() bool { return n.Ready() == nil })
	return n
}

// restoreAt restores the current state of c for a node with the given ID and address.
func restoreAt(t *testing.T, c *clustertest.Cluster, id, address string) *cluster.Folder {
	t.Helper()
	return restoreBackup(t, backupOf(t, c.Leader())(), id, address)
}

func restoreBackup(t *testing.T, backup *lease.Table, id, address string) *cluster.Folder {
	t.Helper()
	path := t.TempDir()
	if _, err := cluster.Restore(backup, cluster.Restoration{Node: cluster.Peer{ID: id, Address: address}, Path: path}); err != nil {
		t.Fatal(err)
	}
	return &cluster.Folder{Path: path, Logger: hclog.NewNullLogger()}
}

// mustAllServe checks that the nodes are still ready after ten seconds.
func mustAllServe(t *testing.T, nodes ...*cluster.Node) {
	t.Helper()
	time.Sleep(10 * time.Second)
	for _, n := range nodes {
		if err := n.Ready(); err != nil {
			t.Errorf("%s is not ready: %v", n.Status().ID, err)
		}
	}
}

// An operator mistakenly tries to replace n3 by restoring a backup at its address. The restored node
// must refuse to start, and the two other members must keep serving.
func TestRestore_AtTheAddressOfAMember_DoesNotStopTheMajority(t *testing.T) {
	for _, id := range []string{"n3", "other"} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 3, clustertest.Options{})
			n1 := transfer(t, c, "n1")
			c.Crash("n3")
			if _, err := openStranger(t, c, id, "n3:8000", restoreAt(t, c, id, "n3:8000")); !asError(err, new(*cluster.ConflictError)) {
				t.Errorf("the restored node %s starts with %v, want a conflict", id, err)
			}
			mustAllServe(t, n1, c.Node("n2"))
		})
	}
}

func TestRestore_AloneAndReachedLater_YieldsToTheMajority(t *testing.T) {
	for _, id := range []string{"n3", "other"} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 3, clustertest.Options{})
			n1 := transfer(t, c, "n1")
			c.Crash("n3")
			c.Isolate("n3")
			restored := servingStranger(t, c, id, "n3:8000", restoreAt(t, c, id, "n3:8000"))
			c.Heal()
			if err := awaitFailure(t, restored); !asError(err, new(*cluster.ConflictError)) {
				t.Errorf("the restored node %s stops with %v, want a conflict", id, err)
			}
			mustAllServe(t, n1, c.Node("n2"))
		})
	}
}

// The address of n3 leads to another node with the same ID, first while n1 runs, and then while n1
// restarts. That node is either an unrelated cluster or a trial restore of this cluster.
func TestMisdirectedProbes_StopNeitherCluster(t *testing.T) {
	for _, isCopy := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var dns staleDNS
			c := clustertest.New(t, 3, clustertest.Options{Configure: dns.configure})
			n1 := transfer(t, c, "n1")
			var disk cluster.Disk
			if isCopy {
				disk = restoreBackup(t, trialOf(t, c.Leader()), "n3", "elsewhere:8000")
			}
			stranger := servingStranger(t, c, "n3", "elsewhere:8000", disk)
			dns.records.Store("n3:8000", "elsewhere:8000")
			c.Crash("n3")
			mustAllServe(t, n1, c.Node("n2"), stranger)
			c.Stop("n1")
			mustAllServe(t, c.Start("n1"), c.Node("n2"), stranger)
		})
	}
}

func TestStart_StrangerAtOneAddress_DoesNotKeepAMemberDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		transfer(t, c, "n2")
		c.Crash("n3")
		c.Isolate("n3")
		servingStranger(t, c, "n3", "n3:8000", nil)
		c.Crash("n1")
		c.Heal()
		c.Cut("n2", "n3") // A probe of n2 would stop the stranger.
		mustAllServe(t, c.Start("n1"), c.Node("n2"))
	})
}

func TestStart_JoinLeadsOnlyToAnotherCluster_WarnsOnceAndServes(t *testing.T) {
	for join, want := range map[string]int{
		"x:8000 y:8000":  1,
		"all:8000":       1, // the name leads to n1 itself, too
		"n2:8000":        0,
		"x:8000 n2:8000": 0,
		"off:8000":       0,
	} {
		synctest.Test(t, func(t *testing.T) {
			names, lines, isRestart := &nameServer{all: []string{"n1", "x"}}, make(logLines, 10_000), false
			c := clustertest.New(t, 3, names.options(func(cfg *cluster.Config) {
				if isRestart {
					cfg.Join, cfg.Logger = strings.Fields(join), hclog.New(&hclog.LoggerOptions{Output: lines, Level: hclog.Warn})
				}
			}))
			mustAllServe(t, c.Node("n1"), c.Node("n2"), servingStranger(t, c, "x", "x:8000", nil), servingStranger(t, c, "y", "y:8000", nil))
			c.Stop("n1")
			isRestart = true
			mustAllServe(t, c.Start("n1"))
			log := ""
			for len(lines) > 0 {
				log += <-lines
			}
			if got := strings.Count(log, "--join is ignored"); got != want {
				t.Errorf("with --join %s, n1 logged %d warnings about that flag, want %d:\n%s", join, got, want, log)
			}
		})
	}
}

func TestStart_JoinLeadsToAnotherCluster_StopsARestoredNodeButNoTrial(t *testing.T) {
	for _, isTrial := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 1, clustertest.Options{})
			backup, want := backupOf(t, c.Leader())(), cluster.ErrOtherCluster
			if isTrial {
				backup, want = trialOf(t, c.Leader()), nil
			}
			c.Stop("n1")
			other := servingStranger(t, c, "x", "x:8000", nil)
			cfg := cluster.DefaultConfig()
			cfg.ID, cfg.Address, cfg.Join = "r", "r:8000", []string{"x:8000"}
			cfg.Network, cfg.Disk = c.Net.Host(cfg.Address), restoreBackup(t, backup, cfg.ID, cfg.Address)
			n, err := cluster.Open(cfg)
			if err == nil {
				defer n.Close()
			}
			if !errors.Is(err, want) {
				t.Errorf("as a trial: %v, the node starts with %v, want %v", isTrial, err, want)
			}
			mustAllServe(t, other)
		})
	}
}

func TestFormation_MisdirectedProbes_DoNotJoinAnotherCluster(t *testing.T) {
	for _, join := range [][]string{nil, {"n3:8000"}} {
		synctest.Test(t, func(t *testing.T) {
			var dns staleDNS
			c := clustertest.Prepare(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
				dns.configure(cfg)
				if cfg.ID != "n3" {
					cfg.Join = join
				}
			}})
			stranger := servingStranger(t, c, "other", "elsewhere:8000", nil)
			dns.records.Store("n3:8000", "elsewhere:8000")
			n1, n2 := c.Start("n1"), c.Start("n2")
			time.Sleep(5 * time.Second)
			dns.records.Clear()
			mustAllServe(t, n1, n2, c.Start("n3"), stranger)
			if got := suffrages(stranger); got != "other voter" {
				t.Errorf("with --join %v, the other cluster has the members %s, want only its own node", join, got)
			}
		})
	}
}

// The node cannot tell whether the probes are misdirected, or whether it has lost its disk and spells
// its address differently than before. So it neither forms a cluster nor joins one.
func TestFormation_ProbedUnderAnotherAddress_Waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dns staleDNS
		c := clustertest.New(t, 3, clustertest.Options{Configure: dns.configure})
		transfer(t, c, "n1")
		dns.records.Store("n3:8000", "elsewhere:8000")
		c.Crash("n3")
		stranger, err := openStranger(t, c, "n3", "elsewhere:8000", nil)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if s := stranger.Status(); s.Role != cluster.Starting || !strings.Contains(s.Waiting, "correct --address") {
			t.Errorf("the new node has the status %+v, want it to wait", s)
		}
		dns.records.Clear()
		c.Crash("n1") // Its connection to the stranger may still be open.
		c.Crash("n2")
		mustAllServe(t, stranger)
	})
}

// The nodes from before a restore regain their quorum at about the moment at which they find the
// restored node. Either they or the restored node must stop, but not both.
func TestRestore_OldNodesReconnect_ExactlyOneLifeStops(t *testing.T) {
	step := 100 * time.Millisecond
	if testing.Short() {
		step *= 5
	}
	for moment := time.Duration(0); moment < time.Second; moment += step {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 3, clustertest.Options{})
			transfer(t, c, "n1")
			time.Sleep(time.Second)
			disk := restoreAt(t, c, "n3", "n3:8000")
			c.Crash("n3")
			for _, id := range []string{"n1", "n2", "n3"} {
				c.Isolate(id)
			}
			restored := servingStranger(t, c, "n3", "n3:8000", disk)
			time.Sleep(5*time.Second + moment)
			slowDisks(c, 2*moment, "n1", "n2") // Saving the conflict may take a while.
			c.Heal()
			var oldErr error
			for range 100 {
				time.Sleep(100 * time.Millisecond)
				for _, id := range c.Running() {
					if err := c.Node(id).Err(); err != nil {
						oldErr = errors.Join(oldErr, err)
						c.Crash(id) // as the process would exit
					}
				}
			}
			slowDisks(c, 0, "n1", "n2")
			if (restored.Err() == nil) == (oldErr == nil) {
				t.Errorf("the restored node stops with %v, and the old nodes with %v; want one of the two", restored.Err(), oldErr)
			}
		})
	}
}

// The cluster knows n4 by an IP address that is mapped to the restored node.
func TestRestore_BehindAPortMapping_YieldsToTheMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mapping staleDNS
		var c *clustertest.Cluster
		c = clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n4" {
				cfg.Address, cfg.Network = "10.0.0.4:8000", c.Net.Host("10.0.0.4:8000")
			}
			mapping.configure(cfg)
		}})
		n1 := transfer(t, c, "n1")
		c.Add("n4")
		c.Start("n4")
		untilMembers(c, "n1 voter, n2 voter, n3 voter, n4 nonvoter")
		c.Close("n4")
		for _, id := range []string{"n1", "n2"} { // n3 now reports in its probes that it has no quorum.
			c.Cut(id, "n3")
			c.Cut("n3", id)
		}
		time.Sleep(5 * time.Second)
		restored := servingStranger(t, c, "n4", "192.168.0.4:9000", restoreAt(t, c, "n4", "192.168.0.4:9000"))
		c.Net.Cut("n1:8000", "192.168.0.4:9000") // The probes of n3 must arrive first.
		c.Net.Cut("n2:8000", "192.168.0.4:9000")
		mapping.records.Store("10.0.0.4:8000", "192.168.0.4:9000")
		time.Sleep(time.Second)
		c.Net.Heal("n1:8000", "192.168.0.4:9000")
		if err := awaitFailure(t, restored); !asError(err, new(*cluster.ConflictError)) {
			t.Errorf("the restored node stops with %v, want a conflict", err)
		}
		mustAllServe(t, n1)
		c.Heal()
	})
}

func TestRestore_UnderAnotherName_KeepsOldNodesFromStarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dns staleDNS
		c := clustertest.New(t, 3, clustertest.Options{Configure: dns.configure})
		disk := restoreAt(t, c, "n1", "alias:8000")
		time.Sleep(time.Second)
		for _, id := range c.Running() {
			c.Crash(id)
		}
		dns.records.Store("n1:8000", "alias:8000")
		servingStranger(t, c, "n1", "alias:8000", disk)
		expectConflict(t, c, "n2", "later restore")
	})
}

// Two nodes start together on the data of another cluster, while the third node is running. Both
// must refuse to start, although they agree with each other.
func TestStart_TwoWrongDirectories_DoNotVouchForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		c.Leader()
		time.Sleep(time.Second)
		c.DelayAll(5 * time.Millisecond)
		for _, id := range []string{"n1", "n2"} {
			c.Crash(id)
			editIdentity(t, c.Disk(id), func(id *cluster.Identity) { id.ClusterID = "other" })
		}
		var starts sync.WaitGroup
		for _, id := range []string{"n1", "n2"} {
			starts.Go(func() { expectConflict(t, c, id, "belongs to cluster other") })
		}
		starts.Wait()
	})
}

func TestJoin_ClusterListWithOtherNames_Succeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dns staleDNS
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n4" {
				dns.configure(cfg)
				cfg.Join, cfg.Founders = nil, []cluster.Peer{{ID: "n1", Address: "a:8000"}, {ID: "n2", Address: "b:8000"}, {ID: "n4", Address: cfg.Address}}
			}
		}})
		c.Leader()
		dns.records.Store("a:8000", "n1:8000")
		dns.records.Store("b:8000", "n2:8000")
		c.Add("n4")
		mustAllServe(t, c.Start("n4"))
	})
}
