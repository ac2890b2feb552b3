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

var heartbeatTimeout = cluster.DefaultConfig().HeartbeatTimeout

// earliestTimer is the earliest time after a leader's failure at which Raft's timers start an
// election: the heartbeat timeout, less the longest interval between heartbeats.
var earliestTimer = heartbeatTimeout * 8 / 10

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

// slowVotes delays each write of a vote by d on all running nodes.
func slowVotes(c *clustertest.Cluster, d time.Duration) {
	for _, id := range c.Running() {
		c.Disk(id).SetBefore(func(w clustertest.Write) error {
			if w == clustertest.WriteVote {
				time.Sleep(d)
			}
			return nil
		})
	}
}

// mustFailOverFast crashes the leader and returns its successor. It fails the test unless the
// successor is elected in the next term, before any of Raft's timers could fire.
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
		old := settledLeader(c)
		slowVotes(c, 40*time.Millisecond) // so that the successor crashes while the followers are still handling the first crash
		mustFailOverFast(t, c, mustFailOverFast(t, c, old))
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

// A former leader still has pooled connections to a follower that has since restarted. Those dead
// connections must not delay its election.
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

// A node with fast failover turned off never reports that the leader has crashed.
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

// All connections of the leader are reset, but dials to it fail with "host unreachable". Only
// "connection refused" shows that a process has crashed.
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
		slowVotes(c, 10*time.Millisecond) // so that no leader is known for a while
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

func TestFastFailover_DoesNotWaitForVoterThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 5, clustertest.Options{})
		old := settledLeader(c)
		c.Crash(followersOf(c, old)[0])
		time.Sleep(time.Second)
		next := c.Node(followersOf(c, old)[0])
		c.Net.Crash(clustertest.AddressOf(old.ID()))
		time.Sleep(25 * time.Millisecond) // half of the time for which a majority waits for more reports
		if role := next.Status().Role; role != cluster.Leader {
			t.Errorf("%s is %s, want the leader", next.ID(), role)
		}
		c.Crash(old.ID())
	})
}

func TestFastFailover_CountsOnlyVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		c.Leader()
		c.Add("n4")
		c.Start("n4")
		time.Sleep(10 * time.Second)
		c.Crash("n4")
		mustFailOverFast(t, c, settledLeader(c))
	})
}

// n3 has fast failover turned off, so only n2 and the nonvoter report the crash.
func TestFastFailover_IgnoresReportOfNonvoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.FastFailover = cfg.ID != "n3"
		}})
		old := transfer(t, c, "n1")
		n4 := addNonvoter(c)
		time.AfterFunc(20*time.Millisecond, func() { // before an early election could end the reports
			if !c.Node("n2").ReportsCrash() || !n4.ReportsCrash() {
				t.Error("n2 and n4 do not both report the crash, so the test checks nothing")
			}
		})
		mustWaitForTimers(t, c, old, func() { c.Crash("n1") })
	})
}

func TestFastFailover_SkipsWithdrawnNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 5, clustertest.Options{})
		old := settledLeader(c)
		withdrawn := c.Node(followersOf(c, old)[0])
		synctest.Wait() // so that no check of the watchdog ends the withdrawal before the crash
		withdrawn.Withdraw()
		if next := mustFailOverFast(t, c, old); next == withdrawn {
			t.Errorf("the withdrawn node %s leads", next.ID())
		}
	})
}

// A node that was withdrawn from elections when it noticed the crash must not report the crash
// later. A report that arrives just when the others stop waiting for it could result in two
// candidates.
func TestFastFailover_DoesNotReportAfterWithdrawalHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f firewall
		c := clustertest.New(t, 3, clustertest.Options{Configure: f.install})
		defer f.heal()
		leader := settledLeader(c)
		follower := c.Node(followersOf(c, leader)[0])
		synctest.Wait()
		follower.Withdraw()
		f.separate(follower.ID(), leader.ID())
		time.Sleep(earliestTimer) // The watchdog ends the withdrawal in half of this time.
		if follower.ReportsCrash() {
			t.Error("the follower reports a crash, although it was withdrawn when the suspicion began")
		}
	})
}

func TestFastFailover_IgnoresEarlierRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f firewall
		c := clustertest.New(t, 3, clustertest.Options{Configure: f.install})
		defer f.heal()
		old := settledLeader(c)
		for _, id := range followersOf(c, old) {
			f.refuse(id, old.ID())
		}
		time.Sleep(time.Second + time.Microsecond) // so that no probe is refused at the instant of the failure
		mustWaitForTimers(t, c, old, func() {
			f.failWith(syscall.EHOSTUNREACH)
			for _, id := range followersOf(c, old) {
				f.refuse(old.ID(), id)
			}
		})
	})
}

// The second follower reports a crash and then hears the leader again, but the first follower sees
// only the report. When the first follower later loses the leader, it must not count that old
// report.
func TestFastFailover_IgnoresEarlierReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f firewall
		c := clustertest.New(t, 3, clustertest.Options{Configure: f.install})
		defer f.heal()
		leader := settledLeader(c)
		term, followers := leader.Status().Term, followersOf(c, leader)
		f.separate(leader.ID(), followers[1])
		time.Sleep(250 * time.Millisecond) // longer than the interval between probes
		f.heal()
		f.refuse(followers[0], followers[1])
		time.Sleep(time.Second)
		f.separate(leader.ID(), followers[0])
		time.Sleep(time.Second)
		if got := c.Node(followers[0]).Status().Term; got != term {
			t.Errorf("%s is in term %d, want %d", followers[0], got, term)
		}
	})
}

func TestFastFailover_IgnoresReportOfEarlierTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f firewall
		c := clustertest.New(t, 3, clustertest.Options{Configure: f.install})
		defer f.heal()
		old := settledLeader(c)
		followers := followersOf(c, old)
		next, behind := followers[0], followers[1]
		f.separate(behind, next)
		f.separate(behind, old.ID())
		time.Sleep(20 * time.Millisecond)
		term := transfer(t, c, next).Status().Term
		f.heal()
		f.separate(behind, next)
		f.separate(next, old.ID())
		time.Sleep(100 * time.Millisecond)
		if got := old.Status().Term; got != term {
			t.Errorf("%s is in term %d, want %d", old.ID(), got, term)
		}
	})
}

func TestFastFailover_SuspicionIsShortAndSendsFewProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f firewall
		c := clustertest.New(t, 3, clustertest.Options{Configure: f.install})
		defer f.heal()
		leader := settledLeader(c)
		follower := c.Node(followersOf(c, leader)[0])
		f.separate(follower.ID(), leader.ID())
		time.Sleep(earliestTimer)
		if dials := f.refusedDials(); !follower.ReportsCrash() || dials > 100 {
			t.Errorf("the report is %v after %d dials, want true after at most 100", follower.ReportsCrash(), dials)
		}
		// A suspicion of silence may follow, and ends after another heartbeat timeout.
		time.Sleep(3 * heartbeatTimeout)
		if follower.ReportsCrash() {
			t.Error("the follower still reports a crash")
		}
	})
}

func TestFastFailover_StopsProbingWhenElectionBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f firewall
		c := clustertest.New(t, 3, clustertest.Options{Configure: f.install})
		defer f.heal()
		old := settledLeader(c)
		slowVotes(c, 100*time.Millisecond)
		for _, id := range followersOf(c, old) {
			f.separate(id, old.ID())
		}
		time.Sleep(10 * time.Millisecond)
		before := f.refusedDials()
		time.Sleep(30 * time.Millisecond)
		// The old leader and the other follower are still dialing, and the candidate no longer is.
		if dials := f.refusedDials() - before; dials > 20 {
			t.Errorf("%d dials were refused during the election, want at most 20", dials)
		}
	})
}

func TestFastFailover_StopsHoldingRequestOnCancelOrReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f firewall
		c := clustertest.New(t, 3, clustertest.Options{Configure: f.install})
		leader := settledLeader(c)
		follower := c.Node(followersOf(c, leader)[0])
		f.separate(follower.ID(), leader.ID())
		synctest.Wait()
		separated, request := time.Now(), acquire("job", "h", "1", time.Hour)

		impatient, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		defer cancel()
		if _, err := follower.Acquire(impatient, request); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a request whose context ends returns %v, want the context's error", err)
		}
		f.heal()
		if _, err := follower.Acquire(ctx, request); !isNotLeader(err) || time.Since(separated) >= earliestTimer {
			t.Errorf("the request returns %v after %v, want a redirect when the leader reconnects", err, time.Since(separated))
		}
	})
}

func TestFastFailover_HoldsNothingWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 5, clustertest.Options{})
		old := settledLeader(c)
		followers := followersOf(c, old)
		for _, id := range []string{followers[0], followers[1], old.ID()} {
			c.Crash(id)
		}
		time.Sleep(3 * time.Second)
		c.Net.Crash(clustertest.AddressOf(followers[2]))
		synctest.Wait()
		began := time.Now()
		_, err := c.Node(followers[3]).Acquire(ctx, acquire("job", "h", "1", time.Hour))
		if took := time.Since(began); !isUnavailable(err, cluster.NoQuorum) || took != 0 {
			t.Errorf("the request returns %v after %v, want no quorum immediately", err, took)
		}
		c.Crash(followers[2])
	})
}

// firewall resets and refuses the connections that one node dials to another.
type firewall struct {
	mu      sync.Mutex // guards the fields below
	cause   error      // error of a refused dial; nil means ECONNREFUSED
	refused map[[2]string]bool
	open    map[[2]string][]net.Conn
	resets  int
	dials   int // number of refused dials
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

// separate calls refuse for both directions.
func (f *firewall) separate(a, b string) {
	f.refuse(a, b)
	f.refuse(b, a)
}

func (f *firewall) failWith(cause error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cause = cause
}

func (f *firewall) refusedDials() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.dials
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
		f.dials++
		return nil, cmp.Or[error](f.cause, syscall.ECONNREFUSED)
	}
	if f.open == nil {
		f.open = make(map[[2]string][]net.Conn)
	}
	f.open[key] = append(f.open[key], c)
	return c, nil
}
