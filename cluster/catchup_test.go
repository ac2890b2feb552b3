package cluster_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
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
	"leasehold/lease"
	"leasehold/transport"
)

// acquires returns count acquire commands for different leases, each with a value of the given size.
func acquires(prefix string, count, valueSize int) (commands []lease.Command) {
	for i := range count {
		c := acquire(fmt.Sprint(prefix, "/", i), "h", "1", time.Hour)
		c.Value = strings.Repeat("x", valueSize)
		commands = append(commands, c)
	}
	return commands
}

func mustBatch(t *testing.T, leader *cluster.Node, commands []lease.Command) {
	t.Helper()
	answers, err := leader.Batch(ctx, commands)
	if err != nil || slices.ContainsFunc(answers, func(a cluster.Answer) bool { return a.Err != nil }) {
		t.Fatalf("the batch failed: %v", err)
	}
}

// A leader is isolated with an uncommitted batch in its log. Later that node is needed for a
// majority, so its conflicting entries must be replaced quickly over links with high latency.
func TestCatchUp_FormerLeaderWithUncommittedBatch_CompletesAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		first := settledLeader(c)
		c.Isolate(first.ID())
		first.Batch(ctx, acquires("lost", 256, 0))
		if s := first.Status(); s.LastIndex < s.CommitIndex+256 {
			t.Fatalf("the batch is not in the log of the first leader: %+v", s)
		}
		second := c.Leader(others(c, first.ID())...)
		mustBatch(t, second, acquires("kept", 256, 0))
		c.DelayAll(25 * time.Millisecond)
		time.Sleep(time.Second)
		c.Crash(second.ID())
		c.Heal()
		healed := time.Now()
		c.Leader()
		if took := time.Since(healed); took > cluster.DefaultConfig().FailoverBound() {
			t.Errorf("the majority served after %v, want at most the failover bound", took)
		}
	})
}

// proxy simulates a TCP proxy in front of a slow link. It accepts every write immediately.
type proxy struct {
	to   []string     // IDs of the nodes behind the proxy
	rate atomic.Int64 // bytes per second; 0 means no limit
	// jitter is the longest random delay of a write, as a time.Duration.
	jitter atomic.Int64

	// If isShared is set, all connections to a node wait in one queue. Otherwise each has the full rate.
	// With isOneLink, all nodes behind the proxy share one queue.
	isShared  bool
	isOneLink bool
	mu        sync.Mutex        // guards busyUntil
	busyUntil map[any]time.Time // by address or by connection
}

// enqueue adds a packet to a queue, and returns the time at which the packet will have been sent.
func (p *proxy) enqueue(queue any, size int) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	rate := p.rate.Load()
	if rate == 0 {
		return time.Now()
	}
	if p.busyUntil == nil {
		p.busyUntil = make(map[any]time.Time)
	}
	wait := max(time.Until(p.busyUntil[queue]), 0) + time.Duration(size)*time.Second/time.Duration(rate)
	p.busyUntil[queue] = time.Now().Add(wait)
	return p.busyUntil[queue]
}

// options puts the proxy on all connections to its nodes.
func (p *proxy) options(snapshots bool) clustertest.Options {
	return clustertest.Options{Configure: func(cfg *cluster.Config) {
		cfg.Network = proxyNetwork{cfg.Network, p}
		if snapshots {
			cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs = 10, time.Second, 10
		}
	}}
}

type proxyNetwork struct {
	transport.Network
	proxy *proxy
}

func (n proxyNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if id, _, _ := strings.Cut(address, ":"); err != nil || !slices.Contains(n.proxy.to, id) {
		return c, err
	}
	proxied := &proxyConn{Conn: c, proxy: n.proxy, queue: c, buffer: make(chan packet, 1024), closed: make(chan struct{})}
	if n.proxy.isShared {
		proxied.queue = address
	}
	if n.proxy.isOneLink {
		proxied.queue = n.proxy
	}
	go proxied.forward()
	return proxied, nil
}

type packet struct {
	data []byte
	due  time.Time
}

type proxyConn struct {
	net.Conn
	proxy     *proxy
	queue     any // key in proxy.busyUntil
	buffer    chan packet
	closed    chan struct{}
	closeOnce sync.Once
}

func (c *proxyConn) Write(p []byte) (int, error) {
	jitter := time.Duration(rand.Int64N(c.proxy.jitter.Load() + 1))
	for data := range slices.Chunk(bytes.Clone(p), 4096) {
		select {
		case c.buffer <- packet{data, c.proxy.enqueue(c.queue, len(data)).Add(jitter)}:
		case <-c.closed:
			return 0, net.ErrClosed
		}
	}
	return len(p), nil
}

func (c *proxyConn) SetDeadline(t time.Time) error { return c.Conn.SetReadDeadline(t) }

// Close discards the bytes that the proxy has not forwarded yet.
func (c *proxyConn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func (c *proxyConn) forward() {
	for {
		select {
		case p := <-c.buffer:
			select {
			case <-time.After(time.Until(p.due)):
			case <-c.closed:
				return
			}
			c.Conn.Write(p.data) // After an error, the reader closes the connection.
		case <-c.closed:
			return
		}
	}
}

// Two followers are behind slow links, and the leader needs one of them for a majority. The other
// voters could elect a leader too, but that leader would have to send the same data.
func TestCatchUp_OverSlowLink_Completes(t *testing.T) {
	if testing.Short() {
		t.Skip("a slow link takes long to simulate; make check runs it")
	}
	for _, tc := range []struct {
		name      string
		leases    int
		rate      int64
		snapshots bool
	}{
		{"entries", 500, 100_000, false},
		{"entries on a very slow link", 16, 2_500, false},
		{"snapshot", 200, 15_000, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const valueSize = 4000
				p := &proxy{to: []string{"n4", "n5"}}
				c := clustertest.New(t, 5, p.options(tc.snapshots))
				n1 := transfer(t, c, "n1")
				c.Crash("n4")
				c.Crash("n5")
				time.Sleep(time.Second) // The requests that wait for these nodes contain no entries.
				mustBatch(t, n1, acquires("job", tc.leases, valueSize))
				time.Sleep(3 * time.Second)
				p.rate.Store(tc.rate)
				defer p.rate.Store(0)
				c.Start("n4")
				c.Start("n5")
				time.Sleep(2 * time.Second)
				c.Crash("n3")

				term, began := n1.Status().Term, time.Now()
				needed := time.Duration(tc.leases*valueSize) * time.Second / time.Duration(tc.rate)
				outcome := n1.Propose(lease.Release{Name: "absent", Holder: "h", Token: 1})
				for _, known := outcome(); !known && time.Since(began) < needed*5/4; _, known = outcome() {
					time.Sleep(100 * time.Millisecond)
				}
				err, known := outcome()
				if took := time.Since(began); !known || err != nil || n1.Status().Term != term || took < needed/2 {
					t.Errorf("after %v the outcome is %v (known: %v); want a commit in the same term after about %v", took, err, known, needed)
				}
			})
		})
	}
}

// leaveBehind makes n1 the leader, crashes n3, and then grants leases with values of 4 kB.
func leaveBehind(t *testing.T, c *clustertest.Cluster, leases int) (n1 *cluster.Node) {
	t.Helper()
	n1 = transfer(t, c, "n1")
	c.Crash("n3")
	time.Sleep(time.Second)
	for batch := range slices.Chunk(acquires("job", leases, 4000), 250) {
		mustBatch(t, n1, batch)
	}
	time.Sleep(3 * time.Second)
	return n1
}

// timeToGrant returns how long it takes until a node grants a lease, and fails after a limit.
func timeToGrant(t *testing.T, n *cluster.Node, limit time.Duration) time.Duration {
	t.Helper()
	began := time.Now()
	for ; time.Since(began) < limit; time.Sleep(10 * time.Millisecond) {
		if _, err := n.Acquire(ctx, acquire("next", "h", "1", time.Hour)); err == nil {
			return time.Since(began)
		}
	}
	t.Fatalf("%s has granted nothing within %v", n.ID(), limit)
	return 0
}

// Two followers catch up through one queue, and the leader needs one of them for a majority. The parts
// for one follower must not lead to larger parts for the other follower, because both delay the heartbeats.
func TestCatchUp_OfTwoFollowersOverOneLink_RarelyCausesAnElection(t *testing.T) {
	if testing.Short() {
		t.Skip("the rate needs many runs; make check runs it")
	}
	const runs, limit = 60, 11
	elections := 0
	for range runs {
		synctest.Test(t, func(t *testing.T) {
			p := &proxy{to: []string{"n3", "n4"}, isOneLink: true}
			c := clustertest.New(t, 5, p.options(true))
			transfer(t, c, "n1")
			c.Crash("n4")
			n1 := leaveBehind(t, c, 200)
			term := n1.Status().Term
			p.rate.Store(250_000)
			defer p.rate.Store(0)
			p.jitter.Store(int64(10 * time.Millisecond))
			n3, n4 := c.Start("n3"), c.Start("n4")
			time.Sleep(time.Second)
			c.Crash("n2")
			mustCatchUp(t, n3, n1, time.Minute)
			mustCatchUp(t, n4, n1, time.Minute)
			if n1.Status().Term != term {
				elections++
			}
		})
	}
	if elections > limit {
		t.Errorf("the term has changed in %d of %d runs, want at most %d", elections, runs, limit)
	}
}

// The leader needs n3 for a majority, and its heartbeats wait in the same queue as the data for n3.
func TestCatchUp_OverSharedLink_KeepsTheLeader(t *testing.T) {
	for _, tc := range []struct {
		leases int
		rate   int64 // bytes per second
		delay  time.Duration
		terms  uint64 // allowed number of new terms; on a very slow link, even the first part delays heartbeats too long
	}{
		{30, 12_000, 0, 2},
		{250, 250_000, 0, 0},
		{250, 250_000, 40 * time.Millisecond, 0},
	} {
		for _, snapshots := range []bool{false, true} {
			t.Run(fmt.Sprintf("rate %d, delay %v, snapshot %v", tc.rate, tc.delay, snapshots), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := &proxy{to: []string{"n3"}, isShared: true}
					c := clustertest.New(t, 3, p.options(snapshots))
					n1 := leaveBehind(t, c, tc.leases)
					term := n1.Status().Term
					c.DelayAll(tc.delay)
					p.rate.Store(tc.rate)
					c.Start("n3")
					time.Sleep(time.Second)
					c.Crash("n2")
					needed := time.Duration(tc.leases*4000) * time.Second / time.Duration(tc.rate)
					took := timeToGrant(t, n1, 2*needed+5*time.Second)
					if terms := n1.Status().Term - term; terms > tc.terms || took < needed/2 {
						t.Errorf("n1 served after %v and %d new terms; want about %v and at most %d new terms", took, terms, needed, tc.terms)
					}
				})
			})
		}
	}
}

// The leader has lost its link to n2, so it commits nothing until n3 has the snapshot, which takes
// 20 s. n2 could be elected, but would have to wait for n3 as well, so the leader stays.
func TestCatchUp_OfAVoterThatTheMajorityNeeds_CountsAsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &proxy{to: []string{"n3"}}
		c := clustertest.New(t, 3, p.options(true))
		n1 := leaveBehind(t, c, 75)
		term := n1.Status().Term
		p.rate.Store(15_000)
		defer p.rate.Store(0)
		c.Start("n3")
		time.Sleep(time.Second)
		c.Cut("n1", "n2")
		began, outcome := time.Now(), n1.Propose(acquire("next", "h", "1", time.Hour))
		c.Until("the write has ended", func() bool { _, known := outcome(); return known })
		if err, _ := outcome(); err != nil || time.Since(began) < 15*time.Second || n1.Status().Term != term {
			t.Errorf("the write returned %v after %v in term %d, want success after at least 15s in term %d", err, time.Since(began), n1.Status().Term, term)
		}
	})
}

// The leader sends catch-up data in parts of adaptive size. The parts must grow quickly on a fast
// link, even if the follower is far away or has a slow disk.
func TestCatchUp_OverFastLink_IsNotSlowedDown(t *testing.T) {
	for _, tc := range []struct {
		snapshots           bool
		delay, flush, limit time.Duration
	}{
		{true, 0, 0, time.Second},
		{true, 40 * time.Millisecond, 0, 6 * time.Second}, // The window of a connection allows 1.6 MB/s.
		{false, 0, 280 * time.Millisecond, 3 * time.Second},
		{false, 100 * time.Millisecond, 280 * time.Millisecond, 20 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 3, new(proxy).options(tc.snapshots))
			n1 := leaveBehind(t, c, 1000)
			c.DelayAll(tc.delay)
			slowDisks(c, tc.flush, "n3")
			defer slowDisks(c, 0, "n3")
			c.Start("n3")
			mustCatchUp(t, c.Node("n3"), n1, tc.limit)
		})
	}
}

// Higher latency delays heartbeats just as congestion does. The leader must not respond with smaller
// parts of catch-up data, which would only slow the follower down.
func TestCatchUp_OverPathThatBecomesLonger_KeepsItsSpeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := leaveBehind(t, c, 1000)
		slowDisks(c, 50*time.Millisecond, "n3")
		defer slowDisks(c, 0, "n3")
		c.Start("n3")
		time.Sleep(150 * time.Millisecond)
		c.DelayAll(150 * time.Millisecond)
		mustCatchUp(t, c.Node("n3"), n1, 25*time.Second)
	})
}

// From the beginning of a catch-up, the parts leave room for the link to get worse.
func TestCatchUp_OverLinkThatBecomesSlower_KeepsTheLeader(t *testing.T) {
	for _, after := range []time.Duration{2 * time.Second, 4 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			p := &proxy{to: []string{"n3"}, isShared: true}
			c := clustertest.New(t, 3, p.options(true))
			n1 := leaveBehind(t, c, 300)
			term := n1.Status().Term
			p.rate.Store(250_000)
			n3 := c.Start("n3")
			time.Sleep(time.Second)
			c.Crash("n2")
			time.Sleep(after - time.Second)
			p.rate.Store(110_000)
			mustCatchUp(t, n3, n1, time.Minute)
			if got := n1.Status().Term; got != term {
				t.Errorf("the link became slower after %v, and the term has changed from %d to %d", after, term, got)
			}
		})
	}
}

// While n3 receives a snapshot, the leader writes many more entries than it normally keeps.
func TestCatchUp_SnapshotOutlastsTheTrailingLog_NeedsNoSecondSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &proxy{to: []string{"n3"}}
		c := clustertest.New(t, 3, p.options(true))
		n1 := leaveBehind(t, c, 100)
		p.rate.Store(80_000) // The snapshot takes 5 s.
		defer p.rate.Store(0)
		n3 := c.Start("n3")
		writeSteadily(t, n1, 9*time.Second)
		if behind := n1.Applied().Index - n3.Applied().Index; behind > 10 {
			t.Errorf("n3 is %d entries behind, want at most 10", behind)
		}

		c.Crash("n3") // It has caught up, so the leader keeps no entries for it any more.
		writeSteadily(t, n1, 5*time.Second)
		if page, err := n1.Log(0, 1); err != nil || page.Last-page.First > 150 {
			t.Errorf("the leader keeps the entries from %d to %d (error: %v), want at most 150", page.First, page.Last, err)
		}
	})
}

// With such a timeout, the snapshot is not paced. The leader must still keep the entries that follow it.
func TestCatchUp_WithLongHeartbeatTimeout_NeedsNoSecondSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &proxy{to: []string{"n3"}}
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			p.options(true).Configure(cfg)
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = 5*time.Second, 5*time.Second
		}})
		n1 := leaveBehind(t, c, 100)
		p.rate.Store(80_000)
		defer p.rate.Store(0)
		n3 := c.Start("n3")
		writeSteadily(t, n1, 20*time.Second)
		if behind := n1.Applied().Index - n3.Applied().Index; behind > 50 {
			t.Errorf("n3 is %d entries behind, want at most 50", behind)
		}
	})
}

// writeSteadily writes up to 50 entries per second.
func writeSteadily(t *testing.T, leader *cluster.Node, d time.Duration) {
	t.Helper()
	for began := time.Now(); time.Since(began) < d; time.Sleep(20 * time.Millisecond) {
		if _, err := leader.Write(ctx, lease.Write{Register: "r", Value: "v"}); err != nil {
			t.Fatal(err)
		}
	}
}

// mustCatchUp fails unless a follower applies the leader's entries within a limit.
func mustCatchUp(t *testing.T, follower, leader *cluster.Node, limit time.Duration) {
	t.Helper()
	began := time.Now()
	for ; follower.Applied().Index < leader.Applied().Index; time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > limit {
			t.Fatalf("%s has applied %d of %d entries after %v", follower.ID(), follower.Applied().Index, leader.Applied().Index, limit)
		}
	}
}

// n3 is needed for a majority, and a firewall forgets the connection that carries its snapshot. New
// connections work. The library's own deadline for this snapshot is more than a minute.
func TestCatchUp_SilentSnapshotConnection_IsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hasForgotten atomic.Bool
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			new(proxy).options(true).Configure(cfg)
			cfg.Network = forgetfulNetwork{cfg.Network, &hasForgotten}
		}})
		n1 := leaveBehind(t, c, 1000)
		c.Crash("n2")
		c.Start("n3")
		if took := timeToGrant(t, n1, 15*time.Second); !hasForgotten.Load() {
			t.Errorf("n1 served after %v, but no connection was forgotten", took)
		}
	})
}

// forgetfulNetwork silently discards all further data of the first connection to n3 that has carried 1 MB.
type forgetfulNetwork struct {
	transport.Network
	hasForgotten *atomic.Bool
}

func (n forgetfulNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	written, isForgotten := 0, false
	drops := func(p []byte) bool {
		if written += len(p); written > 1<<20 && !n.hasForgotten.Swap(true) {
			isForgotten = true
		}
		return isForgotten
	}
	return droppingNetwork{n.Network, drops, []string{"n3"}}.Dial(ctx, address)
}

// n3 receives a snapshot over a slow link, and meanwhile large packets from n1 to n2 are lost. If
// the path from n2 to n1 works, n2 can take over as leader. Otherwise elections do not help, and
// they must not keep restarting the snapshot.
func TestCatchUp_WhileTheLeaderCannotCommit(t *testing.T) {
	for _, tc := range []struct {
		dropsFrom []string
		leases    int
		rate      int64 // bytes per second
		limit     time.Duration
	}{
		{[]string{"n1"}, 100, 15_000, 16 * time.Second}, // The snapshot takes 27 s.
		{[]string{"n1", "n2"}, 100, 15_000, 75 * time.Second},
		{[]string{"n1", "n2"}, 500, 2_900, 15 * time.Minute}, // The snapshot takes 12 minutes.
	} {
		if tc.limit > 10*time.Minute && testing.Short() {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			var faulty atomic.Bool
			p := &proxy{to: []string{"n3"}}
			c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
				if p.options(true).Configure(cfg); slices.Contains(tc.dropsFrom, cfg.ID) {
					cfg.Network = droppingNetwork{cfg.Network, func(p []byte) bool { return faulty.Load() && len(p) > 1500 }, []string{"n1", "n2"}}
				}
			}})
			leaveBehind(t, c, tc.leases)
			p.rate.Store(tc.rate)
			defer p.rate.Store(0)
			c.Start("n3")
			faulty.Store(true)
			defer faulty.Store(false)
			grants := func(id string) bool {
				_, err := c.Node(id).Acquire(ctx, acquires("large", 1, 3000)[0].(lease.Acquire))
				return err == nil
			}
			for began := time.Now(); !slices.ContainsFunc(c.Running(), grants); time.Sleep(100 * time.Millisecond) {
				if time.Since(began) > tc.limit {
					t.Fatalf("with losses from %v, no node has served within %v", tc.dropsFrom, tc.limit)
				}
			}
		})
	}
}

// The leader has not measured its links yet. If it split the batch into small parts, each part would
// cost a round trip and an fsync, and the batch would time out.
func TestBatch_LargeAfterAnIdleTime_SucceedsOverWideAreaLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		c.DelayAll(40 * time.Millisecond)
		slowDisks(c, 200*time.Millisecond, c.Running()...)
		time.Sleep(3 * time.Second)
		mustBatch(t, n1, acquires("large", 256, 4096))
	})
}
