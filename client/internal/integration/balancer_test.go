package integration

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// frozenNode is a target of the balancer that accepts requests and never responds.
const frozenNode = "frozen"

// standbys is one client that waits for the lease "l" several times, through a TCP load balancer.
type standbys struct {
	t       *testing.T
	cluster *clustertest.Cluster
	holder  *client.API // reaches the nodes directly
	held    wire.Grant
	granted chan wire.Grant
	// source is the host from which the balancer dials. Isolating it silences the open connections.
	source atomic.Int64

	mu      sync.Mutex // guards targets
	targets []string   // the nodes that get the next connections, in turn
}

// newStandbys returns a client whose balancer gives its first connection to the leader or to a follower.
func newStandbys(t *testing.T, leaderFirst bool) *standbys {
	c, holder := newCluster(t)
	s := &standbys{t: t, cluster: c, holder: holder, granted: make(chan wire.Grant, 100)}
	leader := c.Leader().ID()
	s.targets = slices.DeleteFunc(c.Running(), func(id string) bool { return id == leader })
	if leaderFirst {
		s.targets = slices.Insert(s.targets, 0, leader)
	} else {
		s.targets = append(s.targets, leader)
	}
	var err error
	if s.held, err = holder.Acquire(t.Context(), wire.AcquireRequest{Name: "l", Holder: "first", TTLMillis: 600_000}); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *standbys) sourceAddress() string { return fmt.Sprintf("balancer%d:1", s.source.Load()) }

// start queues count requests. With discovery, the client may also contact the nodes directly.
func (s *standbys) start(count int, discovery bool) {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		if address == "balancer:1" {
			s.mu.Lock()
			address, s.targets = clustertest.AddressOf(s.targets[0]), append(s.targets[1:], s.targets[0])
			s.mu.Unlock()
		}
		if address == clustertest.AddressOf(frozenNode) {
			conn, node := net.Pipe()
			go io.Copy(io.Discard, node)
			s.t.Cleanup(func() { conn.Close() })
			return conn, nil
		}
		conn, err := s.cluster.Net.Host(s.sourceAddress()).Dial(ctx, address)
		if err == nil {
			s.t.Cleanup(func() { conn.Close() })
		}
		return conn, err
	}}
	api, err := client.NewAPI(client.Config{Servers: []string{"balancer:1"}, DisableDiscovery: !discovery, HTTPClient: &http.Client{Transport: transport}})
	if err != nil {
		s.t.Fatal(err)
	}
	for i := range count {
		go func() {
			g, _ := api.Acquire(s.t.Context(), wire.AcquireRequest{Name: "l", Holder: fmt.Sprint("w", i), TTLMillis: 60_000, WaitMillis: 300_000})
			s.granted <- g
		}()
		time.Sleep(100 * time.Millisecond)
	}
}

// queue returns the waiters according to the leader.
func (s *standbys) queue(leader *cluster.Node) (queue []lease.Waiter) {
	view, _, err := leader.Lease(s.t.Context(), "l", cluster.Linearizable)
	if err != nil || view.Queue == nil {
		s.t.Fatalf("reading the queue returned %+v, %v; want waiters", view, err)
	}
	for _, w := range *view.Queue {
		queue = append(queue, *w)
	}
	return queue
}

// mustTakeOver releases the lease, and checks that a standby learns of its grant soon.
func (s *standbys) mustTakeOver(within time.Duration) {
	if _, err := s.holder.Release(s.t.Context(), wire.ReleaseRequest{Name: "l", Holder: "first", Token: s.held.Token}); err != nil {
		s.t.Fatal(err)
	}
	select {
	case g := <-s.granted:
		if g.Token <= s.held.Token {
			s.t.Errorf("the standby's acquire returned %+v, want a new grant", g)
		}
	case <-time.After(within):
		s.t.Errorf("no standby has the lease %v after its release", within)
	}
}

func TestWaiters_BehindABalancer_KeepTheirPositionsWhenTheLeaderFreezes(t *testing.T) {
	for _, count := range []int{1, 20} {
		for _, discovery := range []bool{false, true} {
			for _, before := range []time.Duration{0, 10 * time.Second} {
				t.Run(fmt.Sprintf("%d waiters, discovery %v, after %v", count, discovery, before), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						s := newStandbys(t, true)
						s.start(count, discovery)
						time.Sleep(before)
						leader := s.cluster.Leader()
						want := s.queue(leader)
						s.cluster.Isolate(leader.ID())
						s.mu.Lock()
						s.targets = slices.DeleteFunc(s.targets, func(id string) bool { return id == leader.ID() })
						others := slices.Clone(s.targets)
						s.mu.Unlock()
						time.Sleep(20 * time.Second)
						if got := s.queue(s.cluster.Leader(others...)); len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
							t.Errorf("the queue is %v, want %v", got, want)
						}
						s.mustTakeOver(time.Second)
					})
				})
			}
		}
	}
}

func TestWaiters_BehindABalancer_CostNoLogEntries(t *testing.T) {
	for _, discovery := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newStandbys(t, true)
			s.start(1, discovery)
			before := s.cluster.Leader().Status().LastIndex
			time.Sleep(time.Minute)
			if after := s.cluster.Leader().Status().LastIndex; after != before {
				t.Errorf("discovery %v: the log grew from %d to %d during the wait", discovery, before, after)
			}
			s.mustTakeOver(time.Millisecond)
		})
	}
}

func TestWaiter_SentToAFrozenFollower_ReachesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStandbys(t, false)
		s.targets[0] = frozenNode
		s.start(1, false)
		s.mustTakeOver(5 * time.Second)
	})
}

func TestWaiter_WhoseConnectionFallsSilent_LearnsOfItsGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStandbys(t, true)
		s.start(1, true)
		waitsFrom := s.sourceAddress()
		s.source.Add(1) // The connection of the checks keeps working.
		time.Sleep(10 * time.Second)
		s.cluster.Net.Isolate(waitsFrom)
		s.mustTakeOver(5 * time.Second)
	})
}

func TestWaiter_WhoseCheckReachesAFrozenFollower_KeepsItsPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStandbys(t, true)
		s.targets[1] = frozenNode
		s.start(1, false)
		want := s.queue(s.cluster.Leader())
		time.Sleep(20 * time.Second)
		if got := s.queue(s.cluster.Leader()); !slices.Equal(got, want) {
			t.Errorf("the queue is %v, want %v", got, want)
		}
		s.mustTakeOver(time.Second)
	})
}
