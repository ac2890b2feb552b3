package cluster_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// silenceNoticed is the time after which every follower has noticed that its leader is silent.
var silenceNoticed = heartbeatTimeout*11/10 + time.Millisecond

// Without fast failover, Raft's randomized timers would rarely meet the limit. Sometimes a timer
// fires on the best candidate before fast failover acts, so the test requires only two of eight
// failovers to be fast.
func TestFastFailover_ReplacesSilentLeaderAfterOneTimeout(t *testing.T) {
	for name, silence := range map[string]func(*clustertest.Cluster, *cluster.Node){
		"partitioned": func(c *clustertest.Cluster, leader *cluster.Node) { c.Isolate(leader.ID()) },
		"withdrawn":   func(_ *clustertest.Cluster, leader *cluster.Node) { leader.Withdraw() },
	} {
		for _, size := range []int{3, 5} {
			t.Run(fmt.Sprintf("%s, %d nodes", name, size), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := clustertest.New(t, size, clustertest.Options{})
					c.DelayAll(time.Millisecond)
					g := mustAcquire(t, c.Leader(), acquire("job", "h", "1", time.Hour))
					const failovers = 8
					limit := silenceNoticed + 50*time.Millisecond
					var slow []time.Duration
					for range failovers {
						old := settledLeader(c)
						failed, term := time.Now(), old.Status().Term
						silence(c, old)
						// Withdraw ends when the node has stepped down, so that node may win a slow election.
						var next *cluster.Node
						c.Until("the leader of a later term serves", func() bool {
							return slices.ContainsFunc(c.Running(), func(id string) bool {
								next = c.Node(id)
								s := next.Status()
								return s.Role == cluster.Leader && s.Term > term && next.Ready() == nil
							})
						})
						if took := time.Since(failed); took < earliestTimer {
							t.Errorf("%s leads after %v, before the heartbeat timeout", next.ID(), took)
						} else if took > limit {
							slow = append(slow, took)
						}
						mustRenew(t, next, "job", g)
						c.Heal()
						c.Until("the old leader follows", func() bool { return old.Status().AppliedIndex == next.Status().AppliedIndex })
					}
					if len(slow) > failovers-2 {
						t.Errorf("failovers took %v, want at most %v", slow, limit)
					}
				})
			})
		}
	}
}

// Each follower stops hearing the leader just after the previous follower has heard it again. A
// majority hears the leader at all times, so no election may start.
func TestFastFailover_KeepsLeaderThatMajorityHears(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := settledLeader(c)
		term := leader.Status().Term
		for _, id := range followersOf(c, leader) {
			c.Cut(leader.ID(), id)
			time.Sleep(silenceNoticed)
			if !c.Node(id).ReportsCrash() {
				t.Errorf("%s does not report the silence", id)
			}
			c.Heal()
			c.Until("the follower hears the leader", func() bool { return !c.Node(id).ReportsCrash() })
		}
		c.Cut(leader.ID(), followersOf(c, leader)[0])
		time.Sleep(3 * time.Second)
		for _, id := range c.Running() {
			if got := c.Node(id).Status().Term; got != term {
				t.Errorf("%s is in term %d, want %d", id, got, term)
			}
		}
	})
}

func TestFastFailover_WithdrawsReportWhenLeaderIsHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := settledLeader(c)
		follower := c.Node(followersOf(c, leader)[0])
		c.Cut(leader.ID(), follower.ID())
		time.Sleep(silenceNoticed + 100*time.Millisecond)
		if !follower.ReportsCrash() {
			t.Fatal("the follower does not report the silence")
		}
		before := follower.Raft().LastContact()
		c.Heal()
		c.Until("the follower hears the leader", func() bool { return follower.Raft().LastContact().After(before) })
		if follower.ReportsCrash() {
			t.Error("the follower still reports the silence")
		}
	})
}

func TestFastFailover_SilenceDelaysNoRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := settledLeader(c)
		follower := c.Node(followersOf(c, leader)[0])
		c.Cut(leader.ID(), follower.ID())
		c.Until("the follower reports the silence", follower.ReportsCrash)
		began := time.Now()
		_, err := follower.Acquire(ctx, acquire("job", "h", "1", time.Hour))
		if took := time.Since(began); err == nil || took != 0 {
			t.Errorf("the request returns %v after %v, want an error immediately", err, took)
		}
	})
}
