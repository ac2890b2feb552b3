package cluster_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
	"leasehold/transport"
)

var (
	threeNodes = []string{"n1", "n2", "n3"}
	firstSite  = []string{"n1:8000", "n2:8000", "n3:8000"}
	secondSite = []string{"n1.second:8000", "n2.second:8000", "n3.second:8000"}
)

// sites is a cluster at a first site, and further nodes at any addresses of the same network.
type sites struct {
	*clustertest.Cluster
	t       *testing.T
	dns     staleDNS
	options []func(*cluster.Config)
	backup  func() *lease.Table
	nodes   map[string]*cluster.Node // the further nodes, by address
	flags   map[string]cluster.Config
}

// newSites starts the first site. The options apply to the nodes of all sites.
func newSites(t *testing.T, size int, options ...func(*cluster.Config)) *sites {
	s := &sites{t: t, nodes: make(map[string]*cluster.Node), flags: make(map[string]cluster.Config)}
	s.options = append(options, s.dns.configure)
	s.Cluster = clustertest.New(t, size, clustertest.Options{Configure: s.applyOptions})
	s.backup = backupOf(t, s.Leader())
	time.Sleep(time.Second)
	t.Cleanup(func() {
		s.crashFirst() // The final checks of clustertest expect a working cluster.
		for _, n := range s.nodes {
			n.Close()
		}
	})
	return s
}

func (s *sites) applyOptions(cfg *cluster.Config) {
	for _, apply := range s.options {
		apply(cfg)
	}
}

func (s *sites) crashFirst() {
	for _, id := range s.Running() {
		s.Crash(id)
	}
}

// configure sets the flags of a further node. Its ID is the first two characters of its address.
func (s *sites) configure(address string, disk cluster.Disk, join ...string) cluster.Config {
	cfg := cluster.DefaultConfig()
	cfg.ID, cfg.Address, cfg.Disk, cfg.Join, cfg.Logger = address[:2], address, disk, join, hclog.NewNullLogger()
	s.flags[address] = cfg
	return cfg
}

// open starts a further node with its latest flags.
func (s *sites) open(address string) *cluster.Node {
	s.t.Helper()
	cfg := s.flags[address]
	cfg.Network = s.Net.Host(address)
	s.applyOptions(&cfg)
	n, err := cluster.Open(cfg)
	if err != nil {
		s.t.Fatalf("start the node at %s: %v", address, err)
	}
	s.nodes[address] = n
	return n
}

func (s *sites) close(addresses ...string) {
	for _, address := range addresses {
		s.nodes[address].Close()
		delete(s.nodes, address)
	}
}

// restore restores a backup at the first of the addresses, and lets nodes at the other addresses join.
func (s *sites) restore(backup *lease.Table, addresses []string, join ...string) {
	s.t.Helper()
	s.configure(addresses[0], restoreBackup(s.t, backup, addresses[0][:2], addresses[0]), join...)
	for _, address := range addresses[1:] {
		s.configure(address, clustertest.NewDisk(), addresses[0])
	}
	for _, address := range addresses {
		s.open(address)
	}
	s.mustServe(addresses...)
}

func (s *sites) mustServe(addresses ...string) {
	s.t.Helper()
	var nodes []*cluster.Node
	for _, address := range addresses {
		nodes = append(nodes, s.nodes[address])
	}
	mustAllServe(s.t, nodes...)
}

// mustGrantOnlyAt waits, and then checks that exactly one life grants leases, at one of the addresses.
func (s *sites) mustGrantOnlyAt(addresses ...string) {
	s.t.Helper()
	time.Sleep(15 * time.Second)
	var granting []string
	try := func(n *cluster.Node) {
		if _, err := n.Acquire(ctx, acquire("job", n.ID(), "1", time.Hour)); err == nil {
			granting = append(granting, n.Status().Address)
		}
	}
	for _, id := range s.Running() {
		try(s.Node(id))
	}
	for _, n := range s.nodes {
		try(n)
	}
	if len(granting) != 1 || !slices.Contains(addresses, granting[0]) {
		s.t.Errorf("the nodes at %v grant the lease, want exactly one of %v", granting, addresses)
	}
}

// listen accepts connections as a node with other admin keys does, which does not stop when it is probed.
func (s *sites) listen(address string, hello func() transport.Hello) (probes *atomic.Int64) {
	probes = new(atomic.Int64)
	node, err := transport.Open(transport.Config{
		Address: address, Network: s.Net.Host(address), Self: hello,
		Admit: func(string, transport.Hello) error { probes.Add(1); return nil },
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { node.Close() })
	return probes
}

// The first site loses power, and the cluster is restored at the second site. When the power returns,
// the old nodes start by themselves. The later life continues, unless a single node would stop several.
func TestLives_OldSiteStartsAgain_OneLifeStops(t *testing.T) {
	if testing.Short() {
		t.Skip("two clusters take long to simulate; make check runs it")
	}
	for _, tt := range []struct {
		old, restored int
		want          []string
	}{{3, 3, secondSite}, {1, 3, secondSite}, {1, 1, secondSite}, {3, 1, firstSite}} {
		for _, pause := range []time.Duration{0, 5 * time.Second} {
			t.Run(fmt.Sprintf("%d old nodes %v apart, %d restored", tt.old, pause, tt.restored), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newSites(t, tt.old)
					s.crashFirst()
					s.restore(s.backup(), secondSite[:tt.restored], firstSite...)
					for _, id := range threeNodes[:tt.old] {
						s.TryStart(id)
						time.Sleep(pause)
					}
					s.mustGrantOnlyAt(tt.want...)
				})
			})
		}
	}
}

// The first site is cut off, and n1's old name is pointed at the restored node, so that clients find it.
func TestLives_OldNameLeadsToTheRestoredNode_OneLifeStops(t *testing.T) {
	if testing.Short() {
		t.Skip("two clusters take long to simulate; make check runs it")
	}
	for size, want := range map[int][]string{1: firstSite, 3: secondSite} {
		synctest.Test(t, func(t *testing.T) {
			s := newSites(t, 3)
			s.Crash("n1")
			s.Net.Partition(firstSite, secondSite)
			s.restore(s.backup(), secondSite[:size])
			s.dns.records.Store("n1:8000", secondSite[0])
			s.Heal()
			s.mustGrantOnlyAt(want...)
		})
	}
}

// The restored node was given one old address, once. The restored cluster still stops all old nodes.
func TestLives_OldAddress_OutlivesTheFlag(t *testing.T) {
	if testing.Short() {
		t.Skip("two clusters take long to simulate; make check runs it")
	}
	for name, change := range map[string]func(*sites){
		"the restored node restarts": func(s *sites) {
			s.close(secondSite...)
			s.configure(secondSite[0], s.flags[secondSite[0]].Disk)
			for _, address := range secondSite {
				s.open(address)
			}
		},
		"the restored node is lost": func(s *sites) { s.close(secondSite[0]) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSites(t, 3)
				s.Net.Partition(firstSite, secondSite)
				s.restore(s.backup(), secondSite, "n2:8000")
				change(s)
				s.mustServe(secondSite[1:]...)
				s.Heal()
				s.mustGrantOnlyAt(secondSite...)
			})
		})
	}
}

// One machine of the earlier life runs while the restored cluster restarts, node by node.
func TestLives_ForgottenMachine_DoesNotPreventARestart(t *testing.T) {
	if testing.Short() {
		t.Skip("two clusters take long to simulate; make check runs it")
	}
	for _, size := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			s := newSites(t, size)
			s.crashFirst()
			s.restore(s.backup(), secondSite, firstSite...)
			s.close(secondSite...)
			s.Start("n1")
			for _, address := range secondSite {
				time.Sleep(5 * time.Second)
				s.open(address)
			}
			s.mustServe(secondSite...)
			s.mustGrantOnlyAt(secondSite...)
		})
	}
}

// The operator has abandoned a restore and returned to the first site. One restored node comes back.
func TestLives_RestoredMinority_DoesNotStopTheMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 3)
		s.Net.Partition(firstSite, secondSite)
		s.restore(s.backup(), secondSite, firstSite...)
		s.close(secondSite[1:]...)
		time.Sleep(5 * time.Second)
		s.Heal()
		s.mustGrantOnlyAt(firstSite...)
	})
}

// A single restored node is at an address that the members probe only when they start.
func TestLives_RollingRestart_IsNotStoppedByASingleNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 3)
		s.Crash("n3")
		mustRemove(t, s.Leader(), "n3")
		s.Add("n4")
		s.Start("n4")
		untilMembers(s.Cluster, "n1 voter, n2 voter, n4 voter")
		s.restore(s.backup(), []string{"n3:8000"})
		s.Stop("n1")
		mustAllServe(t, s.Start("n1"))
		s.mustGrantOnlyAt("n1:8000", "n2:8000", "n4:8000")
	})
}

// Both lives begin at the same index, so the indexes of their nodes do not show which life is later.
func TestLives_TwoRestoresAtOneMoment_OneLifeStops(t *testing.T) {
	if testing.Short() {
		t.Skip("two clusters take long to simulate; make check runs it")
	}
	thirdSite := []string{"n1.third:8000", "n2.third:8000", "n3.third:8000"}
	for _, size := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			s := newSites(t, 1)
			s.crashFirst()
			s.Net.Partition(secondSite, thirdSite)
			s.configure(secondSite[0], restoreBackup(t, s.backup(), "n1", secondSite[0]), thirdSite...)
			s.restore(s.backup(), thirdSite[:size], secondSite...)
			s.open(secondSite[0])
			for _, address := range secondSite[1:size] {
				s.configure(address, clustertest.NewDisk(), secondSite[0])
				s.open(address)
			}
			s.mustServe(secondSite[:size]...)
			s.Net.HealAll()
			s.mustGrantOnlyAt(slices.Concat(secondSite, thirdSite)...)
		})
	}
}

func TestLives_TwoRestoredNodesStartTogether_OneStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 1)
		s.crashFirst()
		var starts sync.WaitGroup
		var started atomic.Int64
		for _, address := range secondSite {
			cfg := s.configure(address, restoreBackup(t, s.backup(), address[:2], address), secondSite...)
			cfg.Network = s.Net.Host(address)
			starts.Go(func() {
				if n, err := cluster.Open(cfg); err == nil {
					defer n.Close()
					started.Add(1)
					mustAllServe(t, n)
				}
			})
		}
		starts.Wait()
		if started.Load() != 1 {
			t.Errorf("%d of the restored nodes have started, want 1", started.Load())
		}
	})
}

// The restored cluster stops if a life that ignores its probes may grant leases, and only then.
func TestLives_EarlierLifeKeepsItsQuorum_RestoredClusterStops(t *testing.T) {
	if testing.Short() {
		t.Skip("two clusters take long to simulate; make check runs it")
	}
	for name, tt := range map[string]struct {
		level              int
		noQuorum, mustStop bool
	}{
		"it reports a quorum":        {level: 2, mustStop: true},
		"it reports no quorum":       {level: 2, noQuorum: true},
		"it is too old to be a peer": {mustStop: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSites(t, 3)
				old := s.Disk("n1").Identity()
				s.crashFirst()
				s.restore(s.backup(), secondSite, firstSite...)
				s.listen(old.Address, func() transport.Hello {
					return transport.Hello{
						ID: old.ID, Address: old.Address, Incarnation: old.Incarnation, ClusterID: old.ClusterID, Founders: old.Founders,
						Formed: true, Running: true, LastIndex: 10, Level: tt.level, NoQuorum: tt.noQuorum,
					}
				})
				time.Sleep(15 * time.Second)
				for address, n := range s.nodes {
					if err := n.Ready(); (err != nil) != tt.mustStop {
						t.Errorf("the readiness of %s is %v; want an error: %v", address, err, tt.mustStop)
					}
				}
			})
		})
	}
}

// Without TLS, only a probe from a node with the same API keys stops the members.
func TestLives_WithKeys_OnlyTheSameKeysStopTheOldSite(t *testing.T) {
	if testing.Short() {
		t.Skip("two clusters take long to simulate; make check runs it")
	}
	restored := []string{"n4:8000", "n5:8000", "n6:8000"}
	for digit, want := range map[string][]string{"a": restored, "b": firstSite} {
		synctest.Test(t, func(t *testing.T) {
			var files keyFiles
			files.set(t, "a", threeNodes...)
			files.set(t, digit, "n4", "n5", "n6")
			s := newSites(t, 3, files.options().Configure)
			s.Net.Partition(firstSite, restored)
			s.restore(s.backup(), restored, firstSite...)
			s.Heal()
			s.mustGrantOnlyAt(want...)
		})
	}
}

// Unrelated clusters now use the old addresses, and even the old node IDs.
func TestLives_StrangersAtTheOldAddresses_AreNotDisturbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 3)
		s.crashFirst()
		s.restore(s.backup(), secondSite, firstSite...)
		s.close(secondSite[0])
		var log bytes.Buffer
		cfg := s.configure("n1:8000", clustertest.NewDisk())
		cfg.Founders = []cluster.Peer{{ID: "n1", Address: cfg.Address}}
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
		s.flags[cfg.Address] = cfg
		s.open(cfg.Address)
		probes := s.listen("n2:8000", func() transport.Hello {
			return transport.Hello{ID: "n2", Address: "n2:8000", Incarnation: "x", ClusterID: "other", Running: true}
		})
		time.Sleep(time.Minute)
		s.mustServe(cfg.Address, secondSite[1], secondSite[2])
		s.close(cfg.Address)
		if strings.Contains(log.String(), "rejected") || probes.Load() == 0 || probes.Load() > 6 {
			t.Errorf("one stranger got %d probes, want 1 to 6; the other logged this, want no rejection:\n%s", probes.Load(), &log)
		}
	})
}

// trialOf returns the state of a node as "snapshot restore --trial" passes it to cluster.Restore.
func trialOf(t *testing.T, n *cluster.Node) *lease.Table {
	t.Helper()
	state := backupOf(t, n)().Snapshot()
	state.ClusterID, state.Hash = "", 0
	table, err := lease.Restore(state.Header, state.Parts())
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// The trial is given the addresses of the real members, and its first node has the ID and the address
// of one of them. Both clusters keep serving, also after all their nodes have restarted.
func TestTrial_AtTheAddressOfAMember_DisturbsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 3)
		trial := []string{"n3:8000", secondSite[0], secondSite[1]}
		backup := trialOf(t, s.Leader())
		s.Crash("n3")
		s.restore(backup, trial, firstSite...)
		mustAllServe(t, s.Node("n1"), s.Node("n2"))

		s.close(trial...)
		cfg := s.flags[trial[0]]
		cfg.Founders = []cluster.Peer{{ID: "n1", Address: "n1:8000"}, {ID: "n2", Address: "n2:8000"}, {ID: "n3", Address: "n3:8000"}}
		s.flags[cfg.Address] = cfg
		for _, address := range trial {
			s.open(address)
		}
		s.crashFirst()
		mustAllServe(t, s.Start("n1"), s.Start("n2"))
		s.mustServe(trial...)
		real := s.Leader().Status().ClusterID
		for address, n := range s.nodes {
			if id := n.Status().ClusterID; id == real || id != backup.ClusterID() {
				t.Errorf("%s has the cluster ID %s, want %s, which must differ from %s", address, id, backup.ClusterID(), real)
			}
		}
	})
}

// A real cluster of one node forms at the address of a node of the trial, which the trial still probes.
func TestTrial_ProbesANewCluster_DoesNotClaimIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 1)
		s.restore(trialOf(t, s.Leader()), secondSite)
		s.close(secondSite[2])
		mustAllServe(t, servingStranger(t, s.Cluster, "n3", secondSite[2], nil))
	})
}

func TestTrial_IsNotJoinedByMistake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 3)
		backup := trialOf(t, s.Leader())
		s.Crash("n1")
		s.restore(backup, []string{"n1:8000"})

		s.configure("n5:8000", clustertest.NewDisk(), "n1:8000", "n2:8000")
		undecided := s.open("n5:8000")
		cfg := s.configure("n4:8000", clustertest.NewDisk())
		cfg.Founders = []cluster.Peer{{ID: "n1", Address: "n1:8000"}, {ID: "n2", Address: "n2:8000"}, {ID: "n4", Address: "n4:8000"}}
		s.flags[cfg.Address] = cfg
		s.open(cfg.Address)
		time.Sleep(5 * time.Second)
		if got := undecided.Status().Waiting; !strings.Contains(got, "only one cluster") {
			t.Errorf("a node with both clusters in --join waits for %q, want it to ask for the addresses of only one cluster", got)
		}
		if real, trial := suffrages(s.Node("n2")), suffrages(s.nodes["n1:8000"]); !strings.Contains(real, "n4") || trial != "n1 voter" {
			t.Errorf("the real cluster has %s, and the trial has %s; want n4 in the real cluster, and no new node in the trial", real, trial)
		}
	})
}
