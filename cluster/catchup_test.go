package cluster_test

import (
	"bytes"
	"context"
	"fmt"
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

// acquires returns commands for that many different leases, each with a value of the given size.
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

// A leader is cut off with a batch in its log. Later it is needed for a majority, over a long distance.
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
			t.Errorf("the majority served after %v", took)
		}
	})
}

// proxy stands for a TCP proxy in front of a slow link. It accepts every write immediately.
type proxy struct {
	to   []string     // IDs of the nodes behind the proxy
	rate atomic.Int64 // bytes per second on each connection; 0 means no limit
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
	proxied := &proxyConn{Conn: c, buffer: make(chan []byte, 1024), closed: make(chan struct{})}
	go proxied.forward(n.proxy)
	return proxied, nil
}

type proxyConn struct {
	net.Conn
	buffer    chan []byte
	closed    chan struct{}
	closeOnce sync.Once
}

func (c *proxyConn) Write(p []byte) (int, error) {
	for packet := range slices.Chunk(bytes.Clone(p), 4096) {
		select {
		case c.buffer <- packet:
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

func (c *proxyConn) forward(p *proxy) {
	for {
		select {
		case data := <-c.buffer:
			if rate := p.rate.Load(); rate > 0 {
				select {
				case <-time.After(time.Duration(len(data)) * time.Second / time.Duration(rate)):
				case <-c.closed:
					return
				}
			}
			c.Conn.Write(data) // After an error, the reader closes the connection.
		case <-c.closed:
			return
		}
	}
}

// Two followers are behind slow links, and the leader needs one of them for a majority. The other
// voters could elect a leader too, but that leader would have to send the same data.
func TestCatchUp_OverSlowLink_Completes(t *testing.T) {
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
					t.Errorf("after %v the outcome is %v (known: %v), and the link needs %v", took, err, known, needed)
				}
			})
		})
	}
}

// n3 receives a snapshot over a slow link, and meanwhile large packets from n1 to n2 are lost. If the path
// back works, n2 can lead. Otherwise elections do not help, and must not keep restarting the snapshot.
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
			n1 := transfer(t, c, "n1")
			c.Crash("n3")
			time.Sleep(time.Second)
			mustBatch(t, n1, acquires("job", tc.leases, 4000))
			time.Sleep(3 * time.Second)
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
