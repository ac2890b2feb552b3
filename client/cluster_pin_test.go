package client

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// nodeOf returns a node of a cluster with the members a:1, b:2 and c:3. Its responses name the origin
// o, which is a cluster ID and a life. A restore from a backup starts a new life.
func nodeOf(o origin, e endpoint) endpoint {
	members := make([]wire.Member, 3)
	members[0].Address, members[1].Address, members[2].Address = "a:1", "b:2", "c:3"
	return func(r *http.Request) (*http.Response, error) {
		resp, err := inCluster(o.cluster, func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/cluster" {
				return reply(wire.Cluster{Leader: &members[0].Node, Members: members})
			}
			return e(r)
		})(r)
		if err == nil && o.life != "" {
			resp.Header.Set(lifeHeader, o.life)
		}
		return resp, err
	}
}

// replaced returns an endpoint that behaves like before while the flag is clear, and like after while
// it is set.
func replaced(flag *atomic.Bool, before, after endpoint) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		if flag.Load() {
			return after(r)
		}
		return before(r)
	}
}

// The configured server is replaced by a node of a new or restored cluster. The client moves to that
// cluster only if no member of the old cluster responds. Even a slow member without a leader prevents
// the move.
func TestClient_MovesOnlyWhenNoMemberResponds(t *testing.T) {
	ours := origin{"c1", "first"}
	slowWithoutLeader := func(*grants) endpoint {
		return nodeOf(ours, func(r *http.Request) (*http.Response, error) {
			if !sleep(r.Context(), time.Second) {
				return nil, r.Context().Err()
			}
			return reply(wire.Problem{Status: 503, Code: "no_leader"})
		})
	}
	for kind, successor := range map[string]origin{"new cluster": {"c2", "second"}, "restore": {"c1", "second"}} {
		for name, tt := range map[string]struct {
			members func(*grants) endpoint
			moves   bool
			err     error
		}{
			"members serve":        {members: func(g *grants) endpoint { return nodeOf(ours, g.RoundTrip) }},
			"members name no life": {members: func(g *grants) endpoint { return nodeOf(origin{cluster: "c1"}, g.RoundTrip) }},
			"members are slow":     {members: slowWithoutLeader, err: ErrUnavailable},
			"members are stopped":  {members: func(*grants) endpoint { return refuse }, moves: true},
			"members are silent":   {members: hangs, moves: true},
		} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					first, second := grantsOf("c1"), grantsOf(successor.cluster)
					second.token = 1000
					var changed atomic.Bool
					member := replaced(&changed, nodeOf(ours, first.RoundTrip), tt.members(first))
					given := replaced(&changed, nodeOf(ours, first.RoundTrip), nodeOf(successor, second.RoundTrip))
					c := clientOf(t, map[string]endpoint{"a:1": given, "b:2": member, "c:3": member}, "a:1")
					defer c.Close()
					time.Sleep(discoveryDelay)
					if _, err := c.API().Lease(t.Context(), "x", ""); err != nil {
						t.Fatal(err)
					}
					synctest.Wait() // the client has learned the members
					changed.Store(true)
					l, err := c.Acquire(t.Context(), "x", AcquireOptions{})
					if tt.err != nil && errors.Is(err, ErrUnknown) {
						return // time ran out during an attempt
					}
					if !errors.Is(err, tt.err) {
						t.Fatalf("Acquire returned %v, want %v", err, tt.err)
					}
					if err == nil && (l.Token() > 1000) != tt.moves {
						t.Errorf("got token %d; want a move to the successor: %v", l.Token(), tt.moves)
					}
				})
			})
		}
	}
}

// The client moves to a restored cluster even if only one of its three servers responds. Each call
// times out before the silent members count as gone, so the member check must outlive the
// calls.
func TestAPI_FollowsARestoreDespiteShortTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		var restored atomic.Bool
		old := nodeOf(origin{"c1", "first"}, g.RoundTrip)
		gone := replaced(&restored, old, hang)
		api := network{"a:1": replaced(&restored, old, nodeOf(origin{"c1", "second"}, g.RoundTrip)), "b:2": gone, "c:3": gone}.
			client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
		defer api.Close()
		if _, err := api.Lease(t.Context(), "x", ""); err != nil {
			t.Fatal(err)
		}
		restored.Store(true)
		failed := 0
		for ; failed < 20; failed++ {
			if _, err := api.Lease(within(t, 500*time.Millisecond), "x", ""); err == nil {
				break
			}
		}
		if failed == 0 || failed == 20 {
			t.Errorf("%d of 20 calls failed, want only the first few", failed)
		}
	})
}

// An API that has not learned the members yet remembers the leader to which it was redirected. While that
// node responds, the API does not move to a restored cluster.
func TestAPI_StaysWithALeaderKnownFromARedirect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours := origin{"c1", "first"}
		var changed atomic.Bool
		follower := nodeOf(ours, func(r *http.Request) (*http.Response, error) {
			resp, err := reply(wire.Problem{Status: 307, Code: "not_leader"})
			resp.Header = http.Header{"Location": {"http://b:2" + r.URL.Path}}
			return resp, err
		})
		api := network{
			"a:1": replaced(&changed, follower, nodeOf(origin{"c1", "second"}, newGrants().RoundTrip)),
			"b:2": nodeOf(ours, replaced(&changed, newGrants().RoundTrip, respond(503, `{"code":"no_leader"}`))),
		}.client(t, Config{Servers: []string{"a:1"}})
		defer api.Close()
		if _, err := api.Lease(t.Context(), "x", ""); err != nil {
			t.Fatal(err)
		}
		changed.Store(true)
		if _, err := api.Lease(t.Context(), "x", ""); !errors.Is(err, ErrUnavailable) {
			t.Errorf("Lease returned %v, want ErrUnavailable", err)
		}
		if _, err := api.Snapshot(t.Context(), ""); err == nil || !strings.Contains(err.Error(), "belongs to life second") {
			t.Errorf("Snapshot returned %v, want an error that names the other life", err)
		}
	})
}

// The client chooses its cluster by a vote among the configured servers. A vote in which no server
// responds must decide nothing. Otherwise the client would choose the cluster of the first node to
// start.
func TestAPI_StartedBeforeItsServers_ChoosesTheMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started atomic.Bool
		ours := replaced(&started, hang, inCluster("c1", grantsOf("c1").RoundTrip))
		api := network{"a:1": replaced(&started, hang, inCluster("c2", grantsOf("c2").RoundTrip)), "b:2": ours, "c:3": ours}.
			client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
		defer api.Close()
		if _, err := api.Lease(within(t, 9*time.Second), "x", ""); err == nil {
			t.Fatal("read a lease without a server")
		}
		started.Store(true)
		api.servers.setLeader("http://a:1")
		if g, err := api.Acquire(t.Context(), acquireA); err != nil || g.ClusterID != "c1" {
			t.Errorf("got a grant of cluster %q (%v), want c1", g.ClusterID, err)
		}
	})
}

// Tokens start again in a new cluster, so an old lease may have the name, holder and token of a
// new grant there.
func TestLease_Release_DoesNotReachAnotherCluster(t *testing.T) {
	for name, whileRetrying := range map[string]bool{"after the move": false, "during the move": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var recreated atomic.Bool
				second := grantsOf("c2")
				node := replaced(&recreated, inCluster("c1", grantsOf("c1").RoundTrip), inCluster("c2", second.RoundTrip))
				c := clientOf(t, map[string]endpoint{"a:1": node}, "a:1")
				defer c.Close()
				old, err := c.Acquire(t.Context(), "x", AcquireOptions{})
				if err != nil {
					t.Fatal(err)
				}
				recreated.Store(true)
				released := make(chan error, 1)
				if whileRetrying {
					go func() { released <- old.Release() }()
					synctest.Wait()
				}
				current, err := c.Acquire(t.Context(), "x", AcquireOptions{})
				if err != nil || current.Token() != old.Token() {
					t.Fatalf("got token %d after token %d (error %v), want the same token in both clusters", current.Token(), old.Token(), err)
				}
				if !whileRetrying {
					released <- old.Release()
				}
				if err := <-released; !errors.Is(err, ErrLost) {
					t.Errorf("the release of the old lease returned %v, want ErrLost", err)
				}
				if current.Err() != nil || second.until("x").IsZero() {
					t.Errorf("the new grant has ended: %v", current.Err())
				}
			})
		})
	}
}

// The first server belongs to another cluster and grants the lease. The attempt times out before the
// majority of the servers has reported its cluster.
func TestClient_AttemptEndsDuringTheVote_AcceptsNoOtherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours := leaderOf("c1", 1)
		member := func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/status" {
				return slowBy(200*time.Millisecond, ours)(r)
			}
			return ours(r)
		}
		nodes := network{"a:1": leaderOf("c2", 1), "b:2": member, "c:3": member}
		config := Config{Servers: []string{"a:1", "b:2", "c:3"}, TryTimeout: 100 * time.Millisecond, HTTPClient: &http.Client{Transport: nodes}}
		c, err := New(config)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if l := mustAcquire(t, c, "x", AcquireOptions{}); l.ClusterID() != "c1" {
			t.Errorf("got a lease of cluster %s, want c1", l.ClusterID())
		}
	})
}

// Each call times out before the vote that chooses the cluster has ended. The vote continues in the
// background, so a later call succeeds.
func TestAPI_CallsEndDuringTheVote(t *testing.T) {
	for name, calls := range map[string]int{"the vote completes": 4, "Close ends the search": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := network{"a:1": leaderOf("c1", 1), "b:2": hang, "c:3": hang}.client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
				defer api.Close() // the bubble fails if a vote remains
				_, err := api.Acquire(within(t, 150*time.Millisecond), acquireOf(0))
				if !errors.Is(err, ErrUnknown) {
					t.Errorf("the first call returned %v, want ErrUnknown", err)
				}
				for i := 1; i < calls; i++ {
					_, err = api.Acquire(within(t, 150*time.Millisecond), acquireOf(i))
				}
				if calls > 1 && err != nil {
					t.Errorf("the last call returned %v, want a grant", err)
				}
			})
		})
	}
}

// The new cluster has a grant with the name and token of an old lease. The old lease must not write
// under that grant, change it or renew it.
func TestLease_DoesNotContinueInAnotherCluster(t *testing.T) {
	for name, use := range map[string]func(*testing.T, *Lease) error{
		"Write": func(t *testing.T, l *Lease) error {
			_, err := l.Write(t.Context(), "r", "v")
			return err
		},
		"Refresh": func(t *testing.T, l *Lease) error { return l.Refresh(t.Context(), 5*time.Second) },
		"renewal": func(_ *testing.T, l *Lease) error {
			time.Sleep(DefaultTTL * 2 / 3)
			return l.Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var recreated atomic.Bool
				second := grantsOf("c2")
				second.answer(http.MethodPost, "/v1/acquire", []byte(`{"name":"x","holder":"h","ttl_ms":10000}`))
				c := clientOf(t, map[string]endpoint{"a:1": replaced(&recreated, leaderOf("c1", 1), inCluster("c2", second.RoundTrip))}, "a:1")
				defer c.Close()
				old := mustAcquire(t, c, "x", AcquireOptions{})
				recreated.Store(true)
				if _, lost := errors.AsType[*LostError](use(t, old)); !lost || old.State() != Lost {
					t.Errorf("the old lease is %v, want a LostError and the state lost", old.State())
				}
				if name != "renewal" && second.count("/v1/registers/r")+second.count("/v1/renew") > 0 {
					t.Error("the new cluster has applied the call")
				}
			})
		})
	}
}

// inCluster makes e a node of the given cluster. Every response names the cluster in a header, and
// requests for another cluster are refused.
func inCluster(cluster string, e endpoint) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		handler := e
		if wanted := r.Header.Get(clusterHeader); wanted != "" && wanted != cluster {
			handler = func(*http.Request) (*http.Response, error) {
				return reply(wire.Problem{Status: 421, Code: "other_cluster"})
			}
		}
		resp, err := handler(r)
		if err == nil {
			if resp.Header == nil {
				resp.Header = make(http.Header)
			}
			resp.Header.Set(clusterHeader, cluster)
		}
		return resp, err
	}
}

// withStatus responds to status requests as a leader of the given cluster, and passes all other
// requests to e.
func withStatus(cluster string, e endpoint) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/v1/status" {
			return reply(wire.Status{Role: "leader", Term: 1, ClusterID: cluster})
		}
		return e(r)
	}
}

// One of the configured servers belongs to another cluster. While the right cluster has no leader, that
// server must neither grant the lease to a new client nor make an existing client lose its lease.
func TestClient_NodeOfAnotherCluster_IsIgnoredDuringAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, other := newGrants(), newGrants()
		other.cluster = "c2"
		begun := time.Now()
		ourNode := inCluster("c1", func(r *http.Request) (*http.Response, error) {
			if d := time.Since(begun); d > 5*time.Second && d < 7*time.Second {
				return reply(wire.Problem{Status: 503, Code: "no_leader"})
			}
			return ours.RoundTrip(r)
		})
		nodes := map[string]endpoint{"a:1": ourNode, "b:2": ourNode, "c:3": inCluster("c2", other.RoundTrip)}
		first := clientOf(t, nodes, "a:1", "b:2", "c:3")
		l, err := first.Acquire(t.Context(), "x", AcquireOptions{})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5500 * time.Millisecond)
		second, err := New(Config{Servers: []string{"a:1", "b:2", "c:3"}, Holder: "second", HTTPClient: &http.Client{Transport: network(nodes)}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := second.Acquire(t.Context(), "x", AcquireOptions{}); !errors.Is(err, ErrHeld) {
			t.Errorf("the second client got %v, want ErrHeld", err)
		}
		time.Sleep(10 * time.Second)
		if l.Err() != nil || len(other.held) != 0 {
			t.Errorf("the first lease has the error %v, and the other cluster has granted %v; want neither", l.Err(), other.held)
		}
		first.Close()
		second.Close()
	})
}

// A node of another cluster is ignored even if it is listed first, and even if a proxy drops the
// header that names the cluster.
func TestClient_NodeOfAnotherCluster_IsIgnoredWhenListedFirst(t *testing.T) {
	for name, wrap := range map[string]func(string, endpoint) endpoint{
		"with the header":    func(cluster string, e endpoint) endpoint { return inCluster(cluster, withStatus(cluster, e)) },
		"without the header": withStatus,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ours, other := newGrants(), newGrants()
				other.cluster = "c2"
				c := clientOf(t, map[string]endpoint{
					"a:1": wrap("c1", ours.RoundTrip), "b:2": wrap("c1", ours.RoundTrip), "c:3": wrap("c2", other.RoundTrip),
				}, "c:3", "a:1", "b:2")
				l, err := c.Acquire(t.Context(), "x", AcquireOptions{})
				if err != nil || l.ClusterID() != "c1" {
					t.Fatalf("Acquire = %+v, %v; want a lease of cluster c1", l, err)
				}
				c.Close()
			})
		})
	}
}

// Of four servers, one is down, two belong to c1 and respond slowly, and one belongs to c2. A new
// client chooses c1, although two servers are not a majority.
func TestClient_NodeOfAnotherCluster_IsIgnoredWhileAMemberIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, other := newGrants(), newGrants()
		other.cluster = "c2"
		slow := slowBy(100*time.Millisecond, inCluster("c1", withStatus("c1", ours.RoundTrip)))
		c := clientOf(t, map[string]endpoint{
			"a:1": refuse, "b:2": slow, "c:3": slow, "d:4": inCluster("c2", withStatus("c2", other.RoundTrip)),
		}, "d:4", "a:1", "b:2", "c:3")
		var all sync.WaitGroup
		for _, name := range []string{"x", "y", "z"} { // any of the calls may get the first response
			all.Go(func() {
				l, err := c.Acquire(t.Context(), name, AcquireOptions{})
				if err != nil {
					t.Errorf("acquiring %s failed: %v", name, err)
				} else if got := l.ClusterID(); got != "c1" {
					t.Errorf("%s was granted by cluster %s, want c1", name, got)
				}
			})
		}
		all.Wait()
		c.Close()
	})
}

// One member was set up again as a cluster of its own, and another member is down. The vote is a tie,
// so the client chooses the cluster with more members, although that cluster has no quorum.
func TestClient_RecreatedNode_LosesATieToTheLargerCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := newGrants()
		other.cluster = "c2"
		left := inCluster("c1", func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/status" {
				time.Sleep(10 * time.Millisecond) // the node of c2 responds first
				return reply(wire.Status{Role: "candidate", ClusterID: "c1", Peers: make([]wire.PeerStatus, 2)})
			}
			return reply(wire.Problem{Status: 503, Code: "no_leader"})
		})
		c := clientOf(t, map[string]endpoint{"a:1": refuse, "b:2": left, "c:3": inCluster("c2", withStatus("c2", other.RoundTrip))}, "c:3", "a:1", "b:2")
		if _, err := c.Acquire(t.Context(), "x", AcquireOptions{}); !errors.Is(err, ErrUnavailable) {
			t.Errorf("Acquire returned %v, want ErrUnavailable", err)
		}
		c.Close()
	})
}

// If a majority of the servers belongs to another cluster, that cluster has replaced the old cluster,
// and the client moves to it.
func TestAPI_MovesToARecreatedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, g := "c1", newGrants()
		node := func(r *http.Request) (*http.Response, error) { return inCluster(cluster, g.RoundTrip)(r) }
		api := network{"a:1": node, "b:2": node, "c:3": refuse}.client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
		for _, cluster = range []string{"c1", "c2"} {
			if _, err := api.Lease(t.Context(), "x", Linearizable); err != nil {
				t.Errorf("reading from cluster %s failed: %v", cluster, err)
			}
		}
	})
}

// If only a node of another cluster responds, the error names that node and both clusters.
func TestAPI_NodeOfAnotherCluster_IsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, gone := newGrants(), false
		node := func(r *http.Request) (*http.Response, error) {
			if gone {
				return refuse(r)
			}
			return inCluster("c1", g.RoundTrip)(r)
		}
		api := network{"a:1": node, "b:2": node, "c:3": inCluster("c2", g.RoundTrip)}.client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
		if _, err := api.Lease(t.Context(), "x", Linearizable); err != nil {
			t.Fatal(err)
		}
		gone = true
		_, err := api.Lease(t.Context(), "x", Linearizable)
		if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "c:3: the node belongs to cluster c2, not to cluster c1") {
			t.Errorf("Lease returned %v, want ErrUnavailable with the IDs of both clusters", err)
		}
	})
}

// After Close, every call of the client and of its API returns ErrClosed and sends no request.
func TestClient_Closed_RejectsEveryCall(t *testing.T) {
	g := newGrants()
	c := clientOf(t, map[string]endpoint{"a:1": g.RoundTrip}, "a:1")
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, api := t.Context(), c.API()
	for what, call := range map[string]func() error{
		"Acquire": func() error { _, err := c.Acquire(ctx, "x", AcquireOptions{}); return err },
		"Elect": func() error {
			return c.Elect(ctx, "x", ElectOptions{}, func(context.Context, *Lease) error { return nil })
		},
		"Observe": func() error { return lastError(c.Observe(ctx, "x")) },
		"List":    func() error { return lastError(c.List(ctx, "")) },
		"Watch":   func() error { return lastError(c.Watch(ctx, WatchOptions{})) },
		"API.Revoke": func() error {
			_, err := api.Revoke(ctx, wire.RevokeRequest{Name: "x", Token: 1, Reason: "r"})
			return err
		},
		"API.Lease":   func() error { _, err := api.Lease(ctx, "x", ""); return err },
		"API.Status":  func() error { _, err := api.Status(ctx, "a:1"); return err },
		"API.Acquire": func() error { _, err := api.Acquire(ctx, acquireA); return err },
	} {
		if err := call(); !errors.Is(err, ErrClosed) {
			t.Errorf("%s returned %v, want ErrClosed", what, err)
		}
	}
	if len(g.calls) != 0 {
		t.Errorf("the server received %v, want no requests", g.calls)
	}
}

func TestClient_Close_EndsAWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests []string
		c := clientOf(t, map[string]endpoint{"a:1": streams(&requests, sendsThenHeartbeats(heartbeatFrame(10)))}, "a:1")
		time.AfterFunc(5*time.Second, func() { c.Close() })
		if err := lastError(c.Watch(t.Context(), WatchOptions{})); !errors.Is(err, ErrClosed) {
			t.Errorf("the watch ended with %v, want ErrClosed", err)
		}
	})
}

// lastError returns the error with which an iteration ends.
func lastError[T any](all func(func(T, error) bool)) (last error) {
	all(func(_ T, err error) bool { last = err; return true })
	return last
}
