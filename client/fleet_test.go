package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// Whatever one client does, a fleet does thousands of times concurrently. The tests in this file therefore
// count the requests and dials of one client.

var threeServers = []string{"10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"}

// costs counts events by name: "dial", or the path of a request, followed by the number of the server.
type costs struct {
	mu     sync.Mutex
	counts map[string]int
}

func (c *costs) add(what, address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[what+" "+address[len("10.0.0."):][:1]]++
}

// take returns the counts since the previous call.
func (c *costs) take() map[string]int {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := c.counts
	c.counts = make(map[string]int)
	return counts
}

func (c *costs) expect(t *testing.T, want map[string]int) {
	t.Helper()
	if got := c.take(); !maps.Equal(got, want) {
		t.Errorf("the client caused %v, want %v", got, want)
	}
}

func total(counts map[string]int, prefix string) (n int) {
	for what, count := range counts {
		if strings.HasPrefix(what, prefix) {
			n += count
		}
	}
	return n
}

// counted returns a client with its own connections to up to three nodes, and the costs that it causes.
func counted(t *testing.T, config Config, nodes ...endpoint) (*Client, *costs) {
	spent, byIP := &costs{counts: make(map[string]int)}, make(map[string]endpoint)
	for i, node := range nodes {
		byIP[fmt.Sprint("10.0.0.", i+1)] = func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/cluster" {
				return reply(wire.Cluster{Members: []wire.Member{}})
			}
			if isWaitCheck(r) {
				spent.add("/v1/requests", r.URL.Host)
			} else {
				spent.add(r.URL.Path, r.URL.Host)
			}
			return node(r)
		}
	}
	config.Servers, config.Holder = threeServers[:len(nodes)], "h"
	c, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	machines{t: t, byIP: byIP}.connect(c.api)
	t.Cleanup(func() { c.Close() })
	c.api.servers.discoveredAt = time.Now().Add(time.Hour) // discovery would race with renewals for a connection
	dial := c.api.dialer.dialIP
	c.api.dialer.dialIP = func(ctx context.Context, network, address string) (net.Conn, error) {
		spent.add("dial", address)
		return dial(ctx, network, address)
	}
	return c, spent
}

// confirming returns a leader that confirms that the servers in threeServers belong to its cluster. The
// client then does not have to request the cluster ID from every server.
func confirming(leader endpoint) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		resp, err := leader(r)
		if err == nil && r.Header.Get(serversHeader) == strings.Join(threeServers, ",") {
			resp.Header.Set(listedHeader, "true")
		}
		return resp, err
	}
}

// notConfirming is a leader that refuses every list of servers.
func notConfirming(cluster string, leader endpoint) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		if r.Header.Get(serversHeader) != "" {
			return inCluster(cluster, respond(http.StatusMisdirectedRequest, `{"code":"other_cluster"}`))(r)
		}
		return leader(r)
	}
}

func following(i int) endpoint { return followerOf("http://" + threeServers[i]) }

func TestClient_Start_CostsFewRequests(t *testing.T) {
	foreign := grantsOf("c2")
	for name, tt := range map[string]struct {
		nodes    []endpoint
		acquires []int // by server
		votes    int
	}{
		"the leader is first":   {[]endpoint{confirming(leaderOf("c1", 1)), following(0), following(0)}, []int{1, 0, 0}, 0},
		"a follower is first":   {[]endpoint{following(2), following(2), confirming(leaderOf("c1", 1))}, []int{1, 0, 1}, 0},
		"the leader is older":   {[]endpoint{leaderOf("c1", 1), following(0), following(0)}, []int{1, 0, 0}, 1},
		"the list is not known": {[]endpoint{notConfirming("c1", leaderOf("c1", 1)), following(0), following(0)}, []int{2, 0, 0}, 1},
		"the first is foreign":  {[]endpoint{notConfirming("c2", inCluster("c2", foreign.RoundTrip)), leaderOf("c1", 1), following(1)}, []int{2, 1, 0}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, spent := counted(t, Config{}, tt.nodes...)
				if l := mustAcquire(t, c, "x", AcquireOptions{}); l.ClusterID() != "c1" || foreign.count("/v1/acquire") > 0 {
					t.Errorf("got a lease of %s, and c2 has applied %d acquires", l.ClusterID(), foreign.count("/v1/acquire"))
				}
				want := make(map[string]int)
				for i, acquires := range tt.acquires {
					want[fmt.Sprint("/v1/acquire ", i+1)] = acquires
					want[fmt.Sprint("/v1/status ", i+1)] = tt.votes
					want[fmt.Sprint("dial ", i+1)] = min(acquires+tt.votes, 1)
				}
				maps.DeleteFunc(want, func(_ string, n int) bool { return n == 0 })
				spent.expect(t, want)
				mustAcquire(t, c, "y", AcquireOptions{})
				if got := spent.take(); total(got, "") != 1 {
					t.Errorf("the second acquire caused %v, want one request", got)
				}
			})
		})
	}
}

const electionTime = 600 * time.Millisecond

// freezable returns three nodes. After freeze, the leader is silent, and the next node wins an election.
func freezable(leader int) (nodes []endpoint, freeze func()) {
	var frozen, elected atomic.Bool
	leads, next := confirming(leaderOf("c1", 1)), (leader+1)%3
	nodes = make([]endpoint, 3)
	nodes[leader] = replaced(&frozen, leads, hang)
	nodes[next] = replaced(&elected, following(leader), leads)
	nodes[(leader+2)%3] = replaced(&elected, following(leader), following(next))
	return nodes, func() {
		frozen.Store(true)
		time.AfterFunc(electionTime, func() { elected.Store(true) })
	}
}

func TestClient_LeaderFreezes_AcquireSucceedsSoonAfterTheElection(t *testing.T) {
	for leader := range 3 {
		for _, wait := range []time.Duration{0, Forever} {
			for _, connected := range []bool{false, true} {
				t.Run(fmt.Sprintf("leader %d, wait %v, connected %v", leader, wait, connected), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						nodes, freeze := freezable(leader)
						c, spent := counted(t, Config{}, nodes...)
						if connected {
							mustAcquire(t, c, "earlier", AcquireOptions{})
							spent.take()
						}
						freeze()
						begun := time.Now()
						mustAcquire(t, c, "x", AcquireOptions{Wait: wait})
						if took := time.Since(begun); took < electionTime || took > electionTime*5/4 {
							t.Errorf("the acquire took %v, want at most a quarter more than the election's %v", took, electionTime)
						}
						got := spent.take()
						if got[fmt.Sprint("/v1/acquire ", leader+1)] != 1 || total(got, "/v1/status") > 4 || total(got, "dial") > 4 {
							t.Errorf("the client caused %v, want one acquire at the frozen node, at most 4 leader queries and 4 dials", got)
						}
					})
				})
			}
		}
	}
}

func TestClient_LeaderFreezes_HolderCostsFewRequests(t *testing.T) {
	for at := time.Duration(0); at < DefaultTTL/3; at += 100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			nodes, freeze := freezable(0)
			c, spent := counted(t, Config{}, nodes...)
			l := mustAcquire(t, c, "x", AcquireOptions{})
			time.Sleep(at)
			freeze()
			spent.take()
			time.Sleep(DefaultTTL)
			got := spent.take()
			if l.State() != Held || got["/v1/renew 1"] != 1 || total(got, "/v1/status") > 2 || total(got, "dial") > 2 {
				t.Errorf("freeze after %v: the lease is %v, and the client caused %v; want one lost renewal, at most 2 leader queries and 2 dials", at, l.State(), got)
			}
		})
	}
}

func TestClient_SlowLeader_HolderKeepsItsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spent := counted(t, Config{}, slowBy(2*time.Second, confirming(leaderOf("c1", 1))), following(0), following(0))
		l := mustAcquire(t, c, "x", AcquireOptions{})
		spent.take()
		time.Sleep(time.Minute)
		got := spent.take()
		renewals := got["/v1/renew 1"]
		if l.Err() != nil || renewals > 23 || total(got, "/v1/renew") != renewals || total(got, "/v1/status") > 3*renewals || total(got, "dial") > 0 {
			t.Errorf("the lease has the error %v, and the client caused %v; want no repeated renewal, at most 3 leader queries for each, and no dial", l.Err(), got)
		}
	})
}

func TestClient_SlowLeader_LateCallsShareLeaderQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spent := counted(t, Config{}, slowBy(2*time.Second, confirming(leaderOf("c1", 1))), following(0), following(0))
		var calls sync.WaitGroup
		for range 100 {
			time.Sleep(10 * time.Millisecond)
			calls.Go(func() {
				if _, err := c.API().Lease(t.Context(), "x", Linearizable); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		got := spent.take()
		if queries := total(got, "/v1/status"); total(got, "/v1/leases") != 100 || queries == 0 || queries > 30 || got["dial 2"]+got["dial 3"] != 2 {
			t.Errorf("100 reads in 3 s caused %v, want no repetition, at most 30 leader queries, and one dial of each follower", got)
		}
	})
}

// queueing is a node at which every acquire waits forever.
func queueing(node endpoint) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/v1/acquire" {
			return hang(r)
		}
		resp, err := node(r)
		if err == nil && isWaitCheck(r) {
			queued, _ := reply(stillQueued)
			resp.Body = queued.Body
		}
		return resp, err
	}
}

func TestClient_WaitersAtAHealthyLeader_TakeTurnsAndAreSentOnce(t *testing.T) {
	for waiters, lookups := range map[int]int{1: 30, 5: 150, 200: 598} {
		synctest.Test(t, func(t *testing.T) {
			c, spent := counted(t, Config{}, queueing(confirming(leaderOf("c1", 1))), following(0), following(0))
			for i := range waiters {
				go c.Acquire(t.Context(), fmt.Sprint("x", i), AcquireOptions{Wait: Forever})
			}
			time.Sleep(time.Minute)
			got := spent.take()
			if got["/v1/acquire 1"] != waiters || got["dial 1"] != waiters+1 || total(got, "/v1/requests") != lookups || total(got, "/v1/status") > 0 {
				t.Errorf("%d waiters caused %v; want one acquire each, one further dial, %d lookups and no leader query", waiters, got, lookups)
			}
		})
	}
}

// The first server belongs to another cluster. A proxy has dropped the client's list of servers, so
// the server queues the request.
func TestClient_Waiter_LeavesTheQueueOfAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := counted(t, Config{}, queueing(leaderOf("c2", 1)), leaderOf("c1", 1), following(1))
		l, err := c.Acquire(within(t, time.Second), "x", AcquireOptions{Wait: Forever})
		if err != nil || l.ClusterID() != "c1" {
			t.Errorf("got %v, want a lease of c1", err)
		}
	})
}

func TestClient_WaitThatWasNeverSent_IsUnavailable(t *testing.T) {
	for _, required := range []string{"", "c1"} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := counted(t, Config{ClusterID: required}, hang)
			if required == "" { // Otherwise the request for the cluster ID hangs.
				c.api.dialer.dialIP = func(ctx context.Context, _, _ string) (net.Conn, error) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
			}
			if _, err := c.Acquire(t.Context(), "x", AcquireOptions{Wait: 5 * time.Second}); !errors.Is(err, ErrUnavailable) {
				t.Errorf("with the cluster ID %q, Acquire returned %v, want ErrUnavailable", required, err)
			}
		})
	}
}

func TestClient_ChecksThatFailQuickly_DoNotAccumulateConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent, open atomic.Int64
		node := func(r *http.Request) (*http.Response, error) {
			if r.URL.Path != "/v1/acquire" {
				return refuse(r)
			}
			sent.Add(1)
			open.Add(1)
			defer open.Add(-1)
			return hang(r)
		}
		api := network{"a:1": node}.client(t, Config{Servers: []string{"a:1"}})
		go api.Acquire(t.Context(), wire.AcquireRequest{Name: "x", Holder: "h", TTLMillis: 1000, WaitMillis: 60_000})
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if sent.Load() < 5 || open.Load() > 1 {
			t.Errorf("%d of %d copies are open, want at most 1 of at least 5", open.Load(), sent.Load())
		}
	})
}

var overloaded = confirming(inCluster("c1", func(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/v1/status" {
		return reply(wire.Status{Role: "leader"})
	}
	return reply(wire.Problem{Status: 503, Code: "overloaded", Detail: "too busy", RetryAfterMillis: new(int64(1000))})
}))

func TestClient_Overloaded_RetriesAtTheSameServerAfterThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last atomic.Pointer[time.Time]
		leader := func(r *http.Request) (*http.Response, error) {
			if before := last.Swap(new(time.Now())); before != nil && (time.Since(*before)-time.Second).Abs() > time.Second/2 {
				t.Errorf("a retry came after %v, want 0.5 to 1.5 s", time.Since(*before))
			}
			return overloaded(r)
		}
		c, spent := counted(t, Config{}, following(1), leader, following(1))
		begun := time.Now()
		_, err := c.API().Acquire(t.Context(), acquireA)
		if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "too busy") || time.Since(begun) != DefaultTimeout {
			t.Errorf("got %v after %v, want the server's text after the timeout", err, time.Since(begun))
		}
		got := spent.take()
		if retries := got["/v1/acquire 2"]; retries < 7 || total(got, "/") != 1+retries || total(got, "dial") != 2 {
			t.Errorf("the client caused %v, want one redirect, retries at the leader, and 2 dials", got)
		}
	})
}

// A slow leader has two addresses. It serves the first copy of a request, and refuses the second.
func TestClient_OverloadedSecondAttempt_LeavesTheFirstOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spent := counted(t, Config{}, slowBy(2*time.Second, confirming(leaderOf("c1", 1))), overloaded, following(1))
		mustAcquire(t, c, "x", AcquireOptions{})
		if got := spent.take(); got["/v1/acquire 1"] != 1 || got["/v1/acquire 2"] == 0 {
			t.Errorf("the client caused %v, want one acquire at the first address, and some at the second", got)
		}
	})
}

func TestClient_OverloadedAfterASilentAttempt_OutcomeIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spent := counted(t, Config{Timeout: 2 * time.Second}, hang, overloaded, following(1))
		if _, err := c.API().Acquire(t.Context(), acquireA); !errors.Is(err, ErrUnknown) {
			t.Errorf("got %v, want ErrUnknown", err)
		}
		if got := spent.take(); got["/v1/acquire 2"] == 0 || got["/v1/acquire 2"] > 4 {
			t.Errorf("the client caused %v, want 1 to 4 acquires at the overloaded leader", got)
		}
	})
}

// forgettable is a connection through a NAT, which drops its packets once forgotten is set.
type forgettable struct {
	net.Conn
	forgotten *atomic.Bool
}

func (c forgettable) Write(p []byte) (int, error) {
	if c.forgotten.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestClient_DeadIdleConnections_CostOneDial(t *testing.T) {
	for _, ttl := range []time.Duration{2 * time.Second, 3 * time.Second, DefaultTTL} {
		synctest.Test(t, func(t *testing.T) {
			c, spent := counted(t, Config{}, slowBy(time.Millisecond, leaderOf("c1", 1)))
			var forgotten atomic.Bool
			dial := c.api.dialer.dialIP
			c.api.dialer.dialIP = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				if forgotten.Load() {
					return conn, err
				}
				return forgettable{conn, &forgotten}, err
			}
			inParallel(20, make([]int, 20), func(int) { _, _ = c.API().Lease(t.Context(), "x", Linearizable) })
			l := mustAcquire(t, c, "x", AcquireOptions{TTL: ttl})
			if got := spent.take(); got["dial 1"] != 20 {
				t.Fatalf("the client caused %v, want 20 connections", got)
			}
			forgotten.Store(true)
			time.Sleep(3 * ttl)
			if got := spent.take(); l.State() != Held || got["dial 1"] != 1 {
				t.Errorf("TTL %v: the lease is %v, and the client caused %v; want one dial", ttl, l.State(), got)
			}
		})
	}
}

// Behind a TCP load balancer, a follower closes the connection, so every repetition costs a dial.
func TestClient_RedirectThatClosesTheConnection_IsRepeatedAfterABackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spent := counted(t, Config{DisableDiscovery: true, Timeout: minBackoff / 2}, func(r *http.Request) (*http.Response, error) {
			resp, err := following(1)(r)
			resp.Header.Set("Connection", "close")
			return resp, err
		})
		if _, err := c.API().Acquire(t.Context(), acquireA); !errors.Is(err, ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
		spent.expect(t, map[string]int{"/v1/acquire 1": 1, "dial 1": 1})
	})
}

func TestAPI_Watch_FirstServerPaused_OpensAtAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := network{"a:1": hang, "b:2": followerOf("http://c:3"), "c:3": leaderOf("c1", 1)}.client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
		if got, err := everyKindOfCall["Watch"](within(t, time.Second), api); got != "c1" || err != nil {
			t.Errorf("the watch was served by %q (error %v), want c1 within 1 s", got, err)
		}
	})
}

func TestClient_ShortOfProcessorTime_AddsNoRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spent := counted(t, Config{}, slowBy(900*time.Millisecond, confirming(leaderOf("c1", 1))), following(0), following(0))
		c.api.ownDelay = func() time.Duration { return 50 * time.Millisecond }
		l := mustAcquire(t, c, "x", AcquireOptions{TTL: 3 * time.Second})
		time.Sleep(time.Minute)
		counts := spent.take()
		if l.Err() != nil || total(counts, "dial") != 1 || total(counts, "/v1/status") != 0 {
			t.Errorf("the client caused %v, and its lease has the error %v; want one dial, no leader query and no error", counts, l.Err())
		}
	})
}

func TestClient_ShortOfProcessorTime_StillLeavesAFrozenLeader(t *testing.T) {
	for name, survives := range map[string]func(*testing.T, *Client, *Lease) error{
		"a short TTL": func(_ *testing.T, _ *Client, l *Lease) error {
			time.Sleep(time.Minute)
			return l.Err()
		},
		"a short call": func(t *testing.T, c *Client, _ *Lease) error {
			_, err := c.Acquire(within(t, 500*time.Millisecond), "y", AcquireOptions{})
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := new(trio)
			c := nodes.client(t, "n")
			c.api.ownDelay = func() time.Duration { return 200 * time.Millisecond }
			l := mustAcquire(t, c, "x", AcquireOptions{TTL: 2 * time.Second})
			nodes.frozen[0].Store(true)
			nodes.leader.Store(1)
			if err := survives(t, c, l); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestClient_LeaderThatWasSlowBefore_GetsNoLeaderQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spent := counted(t, Config{}, slowBy(time.Second, confirming(leaderOf("c1", 1))), following(0), following(0))
		mustAcquire(t, c, "x", AcquireOptions{})
		spent.take()
		time.Sleep(time.Minute)
		if got := spent.take(); total(got, "") != got["/v1/renew 1"] {
			t.Errorf("the client caused %v, want only renewals", got)
		}
	})
}

func TestServerList_RefreshesMembersOnlyForAnUnfamiliarLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list := network{}.client(t, Config{Servers: []string{"a:1", "b:1"}}).servers
		for i, step := range []struct {
			after  time.Duration
			leader string
			want   bool
		}{{time.Second, "a", true}, {time.Second, "b", false}, {time.Second, "new", true}, {time.Second, "new", false}, {time.Minute, "b", true}} {
			time.Sleep(step.after)
			if got := list.shouldRequestMembers("http://" + step.leader + ":1"); got != step.want {
				t.Errorf("step %d: a response of %s causes a refresh: %v, want %v", i, step.leader, got, step.want)
			}
		}
	})
}
