package cluster_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/transport"
)

// earliestTimer is the earliest time after a leader's failure at which Raft's timers start an
// election: the heartbeat timeout, less the longest interval between heartbeats.
var earliestTimer = cluster.DefaultConfig().HeartbeatTimeout * 8 / 10

// settledLeader returns the leader after every node has connected to every other.
func settledLeader(c *clustertest.Cluster) *cluster.Node {
	c.Leader()
	time.Sleep(time.Second)
	return c.Leader()
}

// followersOf returns the IDs of the other running nodes, in order.
func followersOf(c *clustertest.Cluster, leader *cluster.Node) []string {
	return slices.DeleteFunc(c.Running(), func(id string) bool { return id == leader.ID() })
}

// mustFailOverFast crashes the leader, and returns its successor. That must have been elected in
// the next term, and before any timer could fire.
func mustFailOverFast(t *testing.T, c *clustertest.Cluster, old *cluster.Node) *cluster.Node {
	t.Helper()
	term, crashed := old.Status().Term, time.Now()
	c.Net.Crash(clustertest.AddressOf(old.ID()))
	defer c.Crash(old.ID()) // takes time if the node has requests in flight
	next := c.Leader(followersOf(c, old)...)
	if took, got := time.Since(crashed), next.Status().Term; took >= earliestTimer || got != term+1 {
		t.Fatalf("%s leads in term %d after %v, want term %d within %v", next.ID(), got, took, term+1, earliestTimer)
	}
	return next
}

// mustWaitForTimers checks that no election starts early after a failure, and that a leader serves
// within the documented bound.
func mustWaitForTimers(t *testing.T, c *clustertest.Cluster, old *cluster.Node, fail func()) {
	t.Helper()
	term, followers, failed := old.Status().Term, followersOf(c, old), time.Now()
	fail()
	time.Sleep(earliestTimer - time.Millisecond)
	for _, id := range followers {
		if got := c.Node(id).Status().Term; got != term {
			t.Errorf("%s is in term %d before the heartbeat timeout, want %d", id, got, term)
		}
	}
	c.Leader(followers...)
	if took, bound := time.Since(failed), cluster.DefaultConfig().FailoverBound(); took > bound {
		t.Errorf("the failover took %v, want at most %v", took, bound)
	}
}

func TestFastFailover_ReplacesCrashedLeaderInOneElection(t *testing.T) {
	for _, size := range []int{3, 4, 5} {
		for _, delay := range []time.Duration{0, 5 * time.Millisecond} {
			t.Run(fmt.Sprintf("%d nodes, delay %v", size, delay), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := clustertest.New(t, size, clustertest.Options{})
					c.DelayAll(delay)
					g := mustAcquire(t, c.Leader(), acquire("job", "h", "1", time.Hour))
					for range 5 {
						old := settledLeader(c)
						if got := token(mustFailOverFast(t, c, old), "job"); got != g.Token {
							t.Fatalf("the lease has token %d, want %d", got, g.Token)
						}
						c.Start(old.ID())
					}
				})
			})
		}
	}
}

func TestFastFailover_ReplacesSuccessorThatCrashesImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 5, clustertest.Options{})
		mustFailOverFast(t, c, mustFailOverFast(t, c, settledLeader(c)))
	})
}

// The follower with the higher ID is still writing an entry that the other has not received. The
// other would campaign in vain if logs were compared before that write ends.
func TestFastFailover_ChoosesMostUpToDateLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f firewall
		c := clustertest.New(t, 3, clustertest.Options{Configure: f.install})
		defer f.heal()
		old := settledLeader(c)
		followers := followersOf(c, old)
		behind, ahead := followers[0], followers[1]
		f.refuse(old.ID(), behind)
		c.Disk(ahead).SetBefore(func(w clustertest.Write) error {
			if w == clustertest.WriteLog {
				time.Sleep(20 * time.Millisecond)
			}
			return nil
		})
		go old.Acquire(ctx, acquire("job", "h", "1", time.Hour))
		synctest.Wait()
		next := mustFailOverFast(t, c, old)
		if next.ID() != ahead || token(next, "job") == 0 {
			t.Errorf("%s leads and has token %d, want %s with the entry that it was writing", next.ID(), token(next, "job"), ahead)
		}
	})
}

// A former leader has pooled connections to the process that a follower was before its restart.
func TestFastFailover_ReachesVoterThatWasRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		for _, id := range []string{"n1", "n3"} {
			if _, err := settledLeader(c).Transfer(ctx, id); err != nil {
				t.Fatal(err)
			}
		}
		c.Crash("n2")
		c.Start("n2")
		if next := mustFailOverFast(t, c, settledLeader(c)); next.ID() != "n1" {
			t.Errorf("%s leads, want the former leader n1", next.ID())
		}
	})
}

// A node with the feature off behaves like one of an older version: it never reports.
func TestFastFailover_NeedsReportsOfMajority(t *testing.T) {
	for _, tc := range []struct {
		size int
		off  []string
		fast bool
	}{
		{3, []string{"n2", "n3"}, false},
		{3, []string{"n2"}, false},
		{4, []string{"n2"}, false},
		{5, []string{"n2", "n3"}, false},
		{5, []string{"n1", "n2"}, true},
	} {
		t.Run(fmt.Sprintf("%d nodes, off on %v", tc.size, tc.off), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, tc.size, clustertest.Options{Configure: func(cfg *cluster.Config) {
					cfg.FastFailover = !slices.Contains(tc.off, cfg.ID)
				}})
				if _, err := settledLeader(c).Transfer(ctx, "n1"); err != nil {
					t.Fatal(err)
				}
				if old := settledLeader(c); tc.fast {
					mustFailOverFast(t, c, old)
				} else {
					mustWaitForTimers(t, c, old, func() { c.Crash(old.ID()) })
				}
			})
		})
	}
}

// The follower with the lowest ID would be the best candidate, but its report is slow to arrive.
func TestFastFailover_WaitsForLateReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 5, clustertest.Options{})
		old := settledLeader(c)
		late := followersOf(c, old)[0]
		c.Delay(old.ID(), late, 10*time.Millisecond)
		if next := mustFailOverFast(t, c, old); next.ID() != late {
			t.Errorf("%s leads, want %s", next.ID(), late)
		}
	})
}

func TestFastFailover_LeavesSilentLeaderToTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		old := settledLeader(c)
		mustWaitForTimers(t, c, old, func() { c.Isolate(old.ID()) })
	})
}

// All connections of the leader are reset, but its address is unreachable instead of refusing.
func TestFastFailover_IgnoresErrorsOtherThanRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := firewall{cause: syscall.EHOSTUNREACH}
		c := clustertest.New(t, 3, clustertest.Options{Configure: f.install})
		defer f.heal()
		old := settledLeader(c)
		mustWaitForTimers(t, c, old, func() {
			for _, id := range followersOf(c, old) {
				f.refuse(id, old.ID())
				f.refuse(old.ID(), id)
			}
		})
	})
}

func TestFastFailover_KeepsHealthyLeader(t *testing.T) {
	type fault func(c *clustertest.Cluster, f *firewall, leader string, followers []string)
	for name, inject := range map[string]fault{
		"a minority is refused in both directions": func(_ *clustertest.Cluster, f *firewall, leader string, followers []string) {
			for _, id := range followers[:len(followers)/2] {
				f.refuse(id, leader)
				f.refuse(leader, id)
			}
		},
		"followers are refused one after another": func(_ *clustertest.Cluster, f *firewall, leader string, followers []string) {
			for _, id := range followers {
				f.refuse(id, leader)
				f.refuse(leader, id)
				time.Sleep(50 * time.Millisecond)
				f.heal()
				time.Sleep(300 * time.Millisecond)
			}
		},
		"all are refused, but the leader's connections work": func(_ *clustertest.Cluster, f *firewall, leader string, followers []string) {
			for _, id := range followers {
				f.refuse(id, leader)
				f.reset(followers[0], id) // so that some node disconnects from each follower
				f.reset(id, followers[0])
			}
		},
		"all connections are reset": func(_ *clustertest.Cluster, f *firewall, leader string, followers []string) {
			for _, id := range followers {
				f.reset(id, leader)
				f.reset(leader, id)
			}
		},
		"followers restart": func(c *clustertest.Cluster, _ *firewall, _ string, followers []string) {
			for _, id := range followers {
				c.Crash(id)
				c.Start(id)
				time.Sleep(time.Second)
			}
		},
	} {
		for _, size := range []int{3, 5} {
			t.Run(fmt.Sprintf("%s, %d nodes", name, size), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var f firewall
					c := clustertest.New(t, size, clustertest.Options{Configure: f.install})
					leader := settledLeader(c)
					term := leader.Status().Term
					inject(c, &f, leader.ID(), followersOf(c, leader))
					time.Sleep(3 * time.Second)
					if s := leader.Status(); s.Role != cluster.Leader || s.Term != term {
						t.Errorf("the leader of term %d is %s in term %d", term, s.Role, s.Term)
					}
					if f.heal() == 0 && name != "followers restart" {
						t.Error("the firewall has not reset any connection")
					}
				})
			})
		}
	}
}

func TestFastFailover_HoldsRequestsForNewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		old := settledLeader(c)
		followers := followersOf(c, old)
		c.Net.Crash(clustertest.AddressOf(old.ID()))
		synctest.Wait()
		errs := make([]error, len(followers))
		var requests sync.WaitGroup
		for i, id := range followers {
			requests.Go(func() { _, errs[i] = c.Node(id).Acquire(ctx, acquire(id, "h", "1", time.Hour)) })
		}
		requests.Wait()
		c.Crash(old.ID())
		if errs[0] != nil {
			t.Errorf("the new leader responds with %v, want a grant", errs[0])
		}
		if redirect, ok := errors.AsType[*cluster.NotLeader](errs[1]); !ok || redirect.Leader.ID != followers[0] {
			t.Errorf("the follower responds with %v, want a redirect to %s", errs[1], followers[0])
		}
	})
}

func TestFastFailover_HoldsRequestsOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = 3*time.Second, 3*time.Second
		}})
		old := settledLeader(c)
		followers := followersOf(c, old)
		c.Crash(followers[0])
		c.Net.Crash(clustertest.AddressOf(old.ID()))
		synctest.Wait()
		began := time.Now()
		_, err := c.Node(followers[1]).Acquire(ctx, acquire("job", "h", "1", time.Hour))
		if took := time.Since(began); err == nil || took != 500*time.Millisecond {
			t.Errorf("without a quorum the request returns %v after %v, want an error after 500ms", err, took)
		}
		c.Crash(old.ID())
	})
}

// firewall resets and refuses the connections that one node dials to another.
type firewall struct {
	cause error // of a dial that is refused; nil means ECONNREFUSED

	mu      sync.Mutex // guards what follows
	refused map[[2]string]bool
	open    map[[2]string][]net.Conn
	resets  int
}

func (f *firewall) install(cfg *cluster.Config) {
	cfg.Network = firewalled{cfg.Network, f, cfg.ID}
}

func route(from, to string) [2]string { return [2]string{from, clustertest.AddressOf(to)} }

func (f *firewall) reset(from, to string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.open[route(from, to)] {
		if c.Close() == nil {
			f.resets++
		}
	}
	delete(f.open, route(from, to))
}

// refuse resets the connections, and refuses new ones.
func (f *firewall) refuse(from, to string) {
	f.mu.Lock()
	if f.refused == nil {
		f.refused = make(map[[2]string]bool)
	}
	f.refused[route(from, to)] = true
	f.mu.Unlock()
	f.reset(from, to)
}

// heal admits all connections again, and returns how many have been reset.
func (f *firewall) heal() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refused = nil
	return f.resets
}

type firewalled struct {
	transport.Network
	firewall *firewall
	id       string
}

func (n firewalled) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	f, key := n.firewall, [2]string{n.id, address}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.refused[key] {
		c.Close()
		return nil, cmp.Or[error](f.cause, syscall.ECONNREFUSED)
	}
	if f.open == nil {
		f.open = make(map[[2]string][]net.Conn)
	}
	f.open[key] = append(f.open[key], c)
	return c, nil
}
