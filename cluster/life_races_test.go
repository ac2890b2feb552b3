package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// The tests in this file let two lives meet in unusual states. life_sites_test.go has the ordinary cases.

// The restored node once had a second member, which is down.
func TestLives_RestoredNodeWithADeadNonvoter_DoesNotStopTheMajority(t *testing.T) {
	if testing.Short() {
		t.Skip("two clusters take long to simulate; make check runs it")
	}
	for name, at := range map[string]string{"elsewhere": secondSite[0], "member": "n3:8000"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSites(t, 3)
				s.Crash("n3")
				r := []string{at, secondSite[1]}
				s.Net.Partition(firstSite[:2], r)
				s.restore(s.backup(), r, firstSite...)
				s.close(r[1])
				time.Sleep(time.Minute)
				s.Heal()
				s.mustGrantOnlyAt(firstSite[:2]...)
			})
		})
	}
}

// A node that reports itself as alone stops no majority of another life.
func TestLives_OnlyVoter_IsAloneOnceItsNonvoterIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		n1 := c.Leader()
		c.Add("n2")
		c.Start("n2")
		untilMembers(c, "n1 voter, n2 nonvoter")
		c.Until("n1 is not alone", func() bool { return !n1.ReportsAlone() })
		c.Crash("n2")
		c.Until("n1 is alone", n1.ReportsAlone)
	})
}

// The old cluster has grown from one node, so its list of initial members names only that node.
func TestLives_OneOldAddressIsKnown_AllOldMembersStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 1)
		for _, id := range []string{"n2", "n3"} {
			s.Add(id)
			s.Start(id)
		}
		untilMembers(s.Cluster, "n1 voter, n2 voter, n3 voter")
		s.Net.Partition(firstSite, secondSite)
		s.restore(s.backup(), secondSite, "n1:8000")
		s.Heal()
		time.Sleep(time.Minute)
		s.mustGrantOnlyAt(secondSite...)
	})
}

// A node is restored with its old address, but starts at another site.
func TestLives_RestoredNodeHasMoved_WatchesItsFirstAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 1)
		s.crashFirst()
		s.configure(secondSite[0], restoreBackup(t, s.backup(), "n1", "n1:8000"), "n1:8000")
		s.open(secondSite[0])
		s.mustServe(secondSite[0])
		_, _ = s.TryStart("n1") // It may stop during its start, or later.
		time.Sleep(time.Minute)
		s.mustGrantOnlyAt(secondSite[0])
	})
}

// A cluster has removed its sole initial member, whose address the others spell differently in --join.
func TestLives_ClusterThatWasNeverRestored_DoesNotClaimANewCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("two clusters take long to simulate; make check runs it")
	}
	for offset := range 2 {
		t.Run(fmt.Sprint(offset), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSites(t, 1)
				s.dns.records.Store("alias:8000", "n1:8000")
				for _, a := range []string{"n2:8000", "n3:8000", "n4:8000"} {
					s.configure(a, clustertest.NewDisk(), "alias:8000")
					s.open(a)
					time.Sleep(1300 * time.Millisecond)
				}
				time.Sleep(10 * time.Second)
				s.Stop("n1")
				time.Sleep(5 * time.Second)
				for _, n := range s.nodes {
					if n.Status().Role == cluster.Leader {
						mustRemove(t, n, "n1")
					}
				}
				time.Sleep(time.Minute + time.Duration(offset)*500*time.Millisecond)
				s.Wipe("n1")
				n1 := s.Start("n1")
				time.Sleep(20 * time.Second)
				if got, other := n1.Status(), s.nodes["n2:8000"].Status(); n1.Ready() != nil || got.ClusterID == other.ClusterID {
					t.Errorf("new n1: ready %v, cluster %s; the other cluster %s has %s", n1.Ready(), got.ClusterID, other.ClusterID, suffrages(s.nodes["n2:8000"]))
				}
			})
		})
	}
}

// The forgotten n2 runs without a quorum beside the restored n1. Then the old n3 starts, and its check for
// conflicts takes a moment. If n2 reported a quorum meanwhile, both lives would stop.
func TestLives_StartingNode_DoesNotCountTowardAQuorum(t *testing.T) {
	if testing.Short() {
		t.Skip("two clusters take long to simulate; make check runs it")
	}
	for _, slow := range []string{"silent address", "slow link"} {
		for phase := range 2 {
			t.Run(fmt.Sprint(slow, "-", phase), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var join []string
					s := newSites(t, 3, func(c *cluster.Config) {
						if c.ID == "n3" {
							c.Join = join
						}
					})
					s.crashFirst()
					s.restore(s.backup(), firstSite[:1], firstSite[1:]...)
					s.close("n1:8000")
					s.Start("n2")
					time.Sleep(5 * time.Second)
					s.open("n1:8000")
					s.mustServe("n1:8000")
					if slow == "slow link" {
						s.Delay("n3", "n2", 100*time.Millisecond)
						s.Delay("n2", "n3", 100*time.Millisecond)
					} else {
						join = []string{"n4:8000"}
						s.Net.Cut("n3:8000", "n4:8000")
					}
					time.Sleep(time.Duration(phase)*100*time.Millisecond + 30*time.Millisecond)
					if _, err := s.TryStart("n3"); err == nil {
						t.Error("the old n3 has started beside the restored node")
					}
					s.mustGrantOnlyAt("n1:8000")
				})
			})
		}
	}
}

// Both sites start within 1.5 s, in a random order, on links with latency.
func TestLives_BothSitesStartTogether_ExactlyOneGrants(t *testing.T) {
	seeds := 20
	if testing.Short() {
		seeds = 2
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(uint64(seed), 7))
				oldN, newN := []int{1, 3, 3}[r.IntN(3)], []int{1, 2, 3, 3}[r.IntN(4)]
				s := newSites(t, oldN)
				s.crashFirst()
				s.restore(s.backup(), secondSite[:newN], firstSite...)
				s.close(secondSite[:newN]...)
				d := time.Duration(r.IntN(100)) * time.Millisecond
				for _, a := range firstSite {
					for _, b := range secondSite {
						s.Net.Delay(a, b, d)
						s.Net.Delay(b, a, d)
					}
				}
				if r.IntN(2) == 0 && oldN > 1 {
					s.dns.records.Store("n1:8000", secondSite[0])
				}
				var cfgs []cluster.Config
				for _, a := range secondSite[:newN] {
					cfgs = append(cfgs, s.flags[a])
				}
				for _, id := range threeNodes[:oldN] {
					c := s.configure(id+":8000", s.Disk(id))
					cfgs = append(cfgs, c)
				}
				started := make([]*cluster.Node, len(cfgs))
				var waits []time.Duration
				for i := range cfgs {
					cfgs[i].Network = s.Net.Host(cfgs[i].Address)
					s.applyOptions(&cfgs[i])
					waits = append(waits, time.Duration(r.IntN(1500))*time.Millisecond)
				}
				runConcurrently(len(cfgs), func(i int) error {
					time.Sleep(waits[i])
					started[i], _ = cluster.Open(cfgs[i])
					return nil
				})
				for i, n := range started {
					if n != nil {
						s.nodes[cfgs[i].Address] = n
						go func() { // A process exits when its node fails.
							select {
							case <-n.Failed():
								n.Close()
							case <-t.Context().Done():
							}
						}()
					}
				}
				s.mustGrantOnlyAt(slices.Concat(firstSite, secondSite)...)
				if t.Failed() {
					t.Log(oldN, newN, d, waits)
					for i, n := range started {
						if n == nil {
						} else {
							t.Logf("%s %.120v", cfgs[i].Address, n.Ready())
						}
					}
				}
			})
		})
	}
}
