package cluster_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/faults"
	"leasehold/lease"
	"leasehold/transport"
)

// port controls the incoming connections of n1. The connections that n1 opens are not affected.
type port struct {
	mu     sync.Mutex // guards the fields below
	closed bool
	conns  []net.Conn
}

func (p *port) options() clustertest.Options {
	return clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.Network = portNetwork{cfg.Network, p} }}
}

// set closes or opens the port. In both cases it breaks the existing connections to the port.
func (p *port) set(closed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = closed
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}

type portNetwork struct {
	transport.Network
	port *port
}

func (n portNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address != clustertest.AddressOf("n1") {
		return n.Network.Dial(ctx, address)
	}
	n.port.mu.Lock()
	closed := n.port.closed
	n.port.mu.Unlock()
	if closed {
		return nil, errors.New("connection refused")
	}
	c, err := n.Network.Dial(ctx, address)
	if err == nil {
		n.port.mu.Lock()
		defer n.port.mu.Unlock()
		n.port.conns = append(n.port.conns, c)
	}
	return c, err
}

// mustKeepLeading fails the test unless the node still serves in the same term after a minute.
func mustKeepLeading(t *testing.T, leader *cluster.Node) {
	t.Helper()
	mustKeepLeadingFor(t, leader, time.Minute)
}

func mustKeepLeadingFor(t *testing.T, leader *cluster.Node, d time.Duration) {
	t.Helper()
	term := leader.Status().Term
	time.Sleep(d)
	if s := leader.Status(); s.Role != cluster.Leader || s.Term != term || leader.Ready() != nil {
		t.Errorf("the leader of term %d is now %s in term %d: %v", term, s.Role, s.Term, leader.Ready())
	}
}

func TestLeader_BehindAClosedPort_StepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p port
		c := clustertest.New(t, 3, p.options())
		n1 := transfer(t, c, "n1")
		g := mustAcquire(t, n1, acquire("job", "alice", "1", time.Hour))
		c.Until("n2 is ready", func() bool { return c.Node("n2").Ready() == nil })
		p.set(true)
		begun := time.Now()
		time.Sleep(time.Second)
		if err := c.Node("n2").Ready(); err == nil || !strings.Contains(err.Error(), "does not respond") {
			t.Errorf("Ready on a follower returned %v, want an error that the leader does not respond", err)
		}
		next := c.Leader("n2", "n3")
		if took := time.Since(begun); took > 12*time.Second+cluster.DefaultConfig().FailoverBound() {
			t.Errorf("another node served after %v, want at most 12s plus the failover bound", took)
		}
		mustRenew(t, next, "job", g)
		mustKeepLeading(t, next)
		if err := n1.Ready(); err == nil || !strings.Contains(err.Error(), "can reach n1") {
			t.Errorf("Ready on n1 returned %v, want an error that n1 is unreachable", err)
		}

		p.set(false)
		c.Until("n1 is ready again", func() bool { return n1.Ready() == nil })
		mustRenew(t, transfer(t, c, "n1"), "job", g)
	})
}

// The leader stays, because no other node could win an election and clients may still be able to
// reach it.
func TestLeader_BehindAClosedPort_StaysIfNobodyCanTakeOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p port
		c := clustertest.New(t, 3, p.options())
		n1 := transfer(t, c, "n1")
		c.Crash("n3")
		p.set(true)
		mustKeepLeading(t, n1)
		p.set(false)
	})
}

// The leader has also lost its own connection to n3, and knows only from n2 that n3 is up.
func TestLeader_BehindAClosedPort_YieldsToAVoterThatItCannotHear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p port
		c := clustertest.New(t, 3, p.options())
		transfer(t, c, "n1")
		p.set(true)
		c.Cut("n1", "n3")
		c.Leader("n2", "n3")
		p.set(false)
	})
}

// Only n3 cannot connect to n1, and n4 and n5 are down. n2 could win an election only with the vote
// of n1, which n1 would refuse as soon as it had one entry more than n2. So n1 stays.
func TestLeader_BehindAClosedPort_StaysIfTheOthersNeedItsVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p port
		c := clustertest.New(t, 5, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n3" {
				p.options().Configure(cfg)
			}
		}})
		n1 := transfer(t, c, "n1")
		c.Crash("n4")
		c.Crash("n5")
		p.set(true)
		mustKeepLeading(t, n1)
		p.set(false)
	})
}

// dropsWrites makes the connections that n1 opens silently drop the writes that drop selects. If
// nodes are given, only the connections to those nodes are affected.
func dropsWrites(drop func([]byte) bool, to ...string) clustertest.Options {
	return clustertest.Options{Configure: func(cfg *cluster.Config) {
		if cfg.ID == "n1" {
			cfg.Network = droppingNetwork{cfg.Network, drop, to}
		}
	}}
}

type droppingNetwork struct {
	transport.Network
	drop func([]byte) bool
	to   []string
}

func (n droppingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if id, _, _ := strings.Cut(address, ":"); err != nil || n.to != nil && !slices.Contains(n.to, id) {
		return c, err
	}
	return droppingConn{c, n.drop}, nil
}

type droppingConn struct {
	net.Conn
	drop func([]byte) bool
}

func (c droppingConn) Write(p []byte) (int, error) {
	if c.drop(p) {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// On a path with a wrong MTU, heartbeats and probes arrive, and large entries do not.
func TestLeader_ThatCannotCommit_StepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faulty atomic.Bool
		c := clustertest.New(t, 3, dropsWrites(func(p []byte) bool { return faulty.Load() && len(p) > 1500 }))
		n1 := transfer(t, c, "n1")
		g := mustAcquire(t, n1, acquire("job", "alice", "1", time.Hour))
		faulty.Store(true)
		begun := time.Now()
		large := acquire("large", "bob", "1", time.Hour)
		large.Value = strings.Repeat("x", 3000)
		if _, err := n1.Acquire(ctx, large); !isUnknown(err) {
			t.Fatalf("the acquire with a large value returned %v, want an unknown outcome", err)
		}
		next := c.Leader("n2", "n3")
		if took := time.Since(begun); took < 12*time.Second || took > 13*time.Second+cluster.DefaultConfig().FailoverBound() {
			t.Errorf("another node served after %v, want between 12s and 13s plus the failover bound", took)
		}
		mustRenew(t, next, "job", g)

		// n1 refuses to become the leader again until the others have had time for an election.
		if err := next.TransferUnchecked("n1"); err == nil {
			t.Error("the withdrawn node accepted a transfer")
		}
		mustKeepLeading(t, next)
		faulty.Store(false)
		mustRenew(t, transfer(t, c, "n1"), "job", g)
	})
}

// A voter that keeps leaving and returning does not count as progress.
func TestLeader_ThatCannotCommit_StepsDownWhileAVoterRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faulty atomic.Bool
		c := clustertest.New(t, 5, dropsWrites(func(p []byte) bool { return faulty.Load() && len(p) > 1500 }))
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		faulty.Store(true)
		n1.Propose(acquires("large", 1, 3000)[0])
		for range 3 {
			time.Sleep(5 * time.Second)
			c.Crash("n5")
			time.Sleep(2 * time.Second)
			c.Start("n5")
		}
		if n1.Status().Role == cluster.Leader {
			t.Error("n1 still leads after 21 s without a commit")
		}
	})
}

// Every commit takes 9 s on the leader and then 9 s on a follower, which together exceeds the limit
// for a stalled leader. Each write still counts as progress, so the leader stays.
func TestLeader_SlowDisks_KeepsLeading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Lab: true, Seed: 1})
		leader := c.Leader()
		time.Sleep(time.Second)
		for _, id := range c.Running() {
			injectFault(t, c, id, faults.Fault{Kind: faults.SlowFsync, DelayMillis: 9000})
		}
		before := leader.Applied().Index
		var writes sync.WaitGroup
		writes.Go(func() {
			for range 50 {
				leader.Propose(lease.Release{Name: "absent", Holder: "h", Token: 1})
				time.Sleep(time.Second)
			}
		})
		mustKeepLeading(t, leader)
		writes.Wait()
		if leader.Applied().Index == before {
			t.Error("nothing was committed")
		}
	})
}

// Large packets to n3 are lost, and n2 has crashed. Only a nonvoter has the whole log. No other node
// could lead, so the leader stays, and commits the entry when the path has been repaired.
func TestLeader_ThatCannotCommit_StaysIfNobodyCanTakeOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faulty atomic.Bool
		c := clustertest.New(t, 3, dropsWrites(func(p []byte) bool { return faulty.Load() && len(p) > 1500 }, "n3"))
		n1 := transfer(t, c, "n1")
		n4 := addNonvoter(c)
		c.Crash("n2")
		faulty.Store(true)
		outcome := n1.Propose(acquires("large", 1, 3000)[0])
		mustKeepLeading(t, n1)
		if _, known := outcome(); known {
			t.Fatal("the large entry was not blocked")
		}
		if got, want := n4.Status().LastIndex, n1.Status().LastIndex; got != want {
			t.Fatalf("the log of the nonvoter ends at index %d, want %d", got, want)
		}
		faulty.Store(false)
		c.Until("the entry is committed", func() bool { err, known := outcome(); return known && err == nil })
	})
}

// Only the path from n1 to n2 loses large packets. n3 has the whole log, but needs the vote of n1.
func TestLeader_ThatCannotCommit_VotesForItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faulty atomic.Bool
		c := clustertest.New(t, 5, dropsWrites(func(p []byte) bool { return faulty.Load() && len(p) > 1500 }, "n2"))
		n1 := transfer(t, c, "n1")
		c.Crash("n4")
		c.Crash("n5")
		faulty.Store(true)
		n1.Propose(acquires("large", 1, 3000)[0])
		c.Leader("n3")
	})
}

// The leader does not wait forever for a snapshot that never arrives.
func TestLeader_ThatCannotSendASnapshot_StepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faulty atomic.Bool
		options := dropsWrites(func(p []byte) bool { return faulty.Load() && len(p) > 1500 })
		drop := options.Configure
		options.Configure = func(cfg *cluster.Config) {
			drop(cfg)
			cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs = 10, time.Second, 10
		}
		c := clustertest.New(t, 3, options)
		n1 := transfer(t, c, "n1")
		c.Crash("n3")
		time.Sleep(time.Second)
		mustBatch(t, n1, acquires("job", 30, 3000))
		time.Sleep(3 * time.Second)
		faulty.Store(true)
		c.Start("n3")
		n1.Propose(acquires("large", 1, 3000)[0])
		c.Leader("n2", "n3")
		faulty.Store(false)
	})
}

// slowDisks delays each disk write of the given nodes by d.
func slowDisks(c *clustertest.Cluster, d time.Duration, ids ...string) {
	for _, id := range ids {
		c.Disk(id).SetBefore(func(clustertest.Write) error { time.Sleep(d); return nil })
	}
}

// pauseDisks makes the disks of the nodes pause together, for three seconds out of four.
func pauseDisks(c *clustertest.Cluster, ids ...string) {
	began := time.Now()
	for _, id := range ids {
		c.Disk(id).SetBefore(func(clustertest.Write) error {
			time.Sleep(3*time.Second - time.Since(began)%(4*time.Second))
			return nil
		})
	}
}

// keepWriting proposes a command twice per second until stop is called.
func keepWriting(leader *cluster.Node) (stop func()) {
	var stopped atomic.Bool
	var writes sync.WaitGroup
	writes.Go(func() {
		for ; !stopped.Load(); time.Sleep(500 * time.Millisecond) {
			leader.Propose(lease.Release{Name: "absent", Holder: "h", Token: 1})
		}
	})
	return func() { stopped.Store(true); writes.Wait() }
}

// The leader withdraws after three late batches. The first batch has one entry. Each later batch can take
// two writes, because Raft may begin to store its first entries before the proposer has submitted the rest.
func TestLeader_WithSlowDisk_StepsDown(t *testing.T) {
	for _, flush := range []time.Duration{1500 * time.Millisecond, 2 * time.Second, 9 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 3, clustertest.Options{})
			n1 := transfer(t, c, "n1")
			g := mustAcquire(t, n1, acquire("job", "alice", "1", time.Hour))
			slowDisks(c, flush, "n1")
			defer slowDisks(c, 0, "n1")
			began := time.Now()
			defer keepWriting(n1)()
			time.Sleep(2 * flush)
			next := c.Leader("n2", "n3")
			if took := time.Since(began); took > 5*flush+cluster.DefaultConfig().FailoverBound() {
				t.Errorf("with writes of %v, another node served after %v, want at most five writes plus the failover bound", flush, took)
			}
			mustRenew(t, next, "job", g)
			mustKeepLeadingFor(t, next, 20*time.Second)
		})
	}
}

// The leader cannot tell how fast n3 is, but n2 and n3 are healthy and connected.
func TestLeader_WithSlowDiskAndABadLink_StepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		c.Cut("n1", "n3")
		slowDisks(c, 2*time.Second, "n1")
		defer slowDisks(c, 0, "n1")
		defer keepWriting(n1)()
		c.Leader("n2", "n3")
	})
}

// No single commit takes half of the response timeout, but a request waits for several commits.
func TestLeader_WhoseRequestsWaitForSeveralSlowCommits_StepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		slowDisks(c, 900*time.Millisecond, "n1")
		defer slowDisks(c, 0, "n1")
		for range 2 * cluster.MaxQueue { // A revoke is admitted however slow the queue is.
			n1.Propose(lease.Revoke{Name: "absent", Token: 1, Reason: "test"})
		}
		c.Leader("n2", "n3")
	})
}

// Three late commits normally make a leader step down. Here the third happens while no other node
// can take over. When n3 returns, the disk has long recovered, so the leader stays.
func TestLeader_WhoseDiskHasRecovered_Stays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		const flush = 3 * time.Second
		slowDisks(c, flush, "n1")
		defer keepWriting(n1)()
		time.Sleep(2*flush + time.Second)
		c.Crash("n3")
		slowDisks(c, 0, "n1")
		time.Sleep(20 * time.Second)
		c.Start("n3")
		mustKeepLeadingFor(t, n1, 10*time.Second)
	})
}

// All disks pause together. Each leader seems slower than its followers, because it writes first. A
// node that has stepped down tolerates more slow commits the next time, so the elections soon stop.
func TestLeader_OnSharedDiskThatPauses_SoonStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		term := settledLeader(c).Status().Term
		pauseDisks(c, c.Running()...)
		defer slowDisks(c, 0, c.Running()...)
		leaders := make(map[uint64]bool)
		for end := time.Now().Add(100 * time.Second); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
			leader := c.Leader()
			leader.Propose(lease.Release{Name: "absent", Holder: "h", Token: 1})
			leaders[leader.Status().Term] = true
		}
		if delete(leaders, term); len(leaders) > 3 {
			t.Errorf("there were %d new leaders, want at most 3", len(leaders))
		}
	})
}

func TestLeader_WithUnevenDisk_StepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		var writes atomic.Int64
		c.Disk("n1").SetBefore(func(clustertest.Write) error {
			time.Sleep(time.Duration(writes.Add(1)%2) * 4 * time.Second)
			return nil
		})
		defer slowDisks(c, 0, "n1")
		defer keepWriting(n1)()
		c.Leader("n2", "n3")
	})
}

func TestLeader_WithSlowDisk_StaysUnlessAnElectionHelps(t *testing.T) {
	for name, fault := range map[string]func(*clustertest.Cluster){
		"writes are still in time": func(c *clustertest.Cluster) { slowDisks(c, 900*time.Millisecond, "n1") },
		"a follower is down":       func(c *clustertest.Cluster) { slowDisks(c, 2*time.Second, "n1"); c.Crash("n3") },
		"a follower is slow too":   func(c *clustertest.Cluster) { slowDisks(c, 2*time.Second, "n1", "n3") },
		// With this delay, a request to the follower times out, and its retry succeeds immediately.
		"a follower is very slow":  func(c *clustertest.Cluster) { slowDisks(c, 5100*time.Millisecond, "n1", "n3") },
		"only the followers pause": func(c *clustertest.Cluster) { pauseDisks(c, "n2", "n3") },
		"few writes are slow": func(c *clustertest.Cluster) {
			var writes atomic.Int64
			c.Disk("n1").SetBefore(func(clustertest.Write) error {
				if writes.Add(1)%8 == 1 {
					time.Sleep(2 * time.Second)
				}
				return nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{})
				n1 := transfer(t, c, "n1")
				time.Sleep(time.Second)
				fault(c)
				defer slowDisks(c, 0, "n1", "n2", "n3")
				defer keepWriting(n1)()
				mustKeepLeadingFor(t, n1, 30*time.Second)
			})
		})
	}
}
