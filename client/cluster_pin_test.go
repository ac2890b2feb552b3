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

// nodeOf is a node of one life of a cluster with the members a:1, b:2 and c:3.
func nodeOf(o origin, e endpoint) endpoint {
	members := make([]wire.Member, 3)
	members[0].Address, members[1].Address, members[2].Address = "a:1", "b:2", "c:3"
	return func(r *http.Request) (*http.Response, error) {
		resp, err := of(o.cluster, func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/cluster" {
				return reply(wire.Cluster{Members: members})
			}
			return e(r)
		})(r)
		if err == nil && o.life != "" {
			resp.Header.Set(lifeHeader, o.life)
		}
		return resp, err
	}
}

// replaced is the endpoint before until the flag is set, and the endpoint after from then on.
func replaced(flag *atomic.Bool, before, after endpoint) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		if flag.Load() {
			return after(r)
		}
		return before(r)
	}
}

// The given server is replaced by a node of another cluster or life. The client follows it only
// if no other member responds, even a slow member without a leader.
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
			"members serve":          {members: func(g *grants) endpoint { return nodeOf(ours, g.RoundTrip) }},
			"members of old version": {members: func(g *grants) endpoint { return nodeOf(origin{cluster: "c1"}, g.RoundTrip) }},
			"members are slow":       {members: slowWithoutLeader, err: ErrUnavailable},
			"members are stopped":    {members: func(*grants) endpoint { return refuse }, moves: true},
			"members are silent":     {members: hangs, moves: true},
		} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					first, second := grantsOf("c1"), grantsOf(successor.cluster)
					second.token = 1000
					var changed atomic.Bool
					member := replaced(&changed, nodeOf(ours, first.RoundTrip), tt.members(first))
					given := replaced(&changed, nodeOf(ours, first.RoundTrip), nodeOf(successor, second.RoundTrip))
					c := holding(t, map[string]endpoint{"a:1": given, "b:2": member, "c:3": member}, "a:1")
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

// One restored node is enough, although it is a minority of the given servers. Each call gives up
// before the silent members count as gone.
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

// An API learns no members, but it knows the leader to which it was redirected.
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

// A vote that reaches nobody settles nothing, or the first node to start would become the home.
func TestAPI_StartedBeforeItsServers_ChoosesTheMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started atomic.Bool
		ours := replaced(&started, hang, of("c1", grantsOf("c1").RoundTrip))
		api := network{"a:1": replaced(&started, hang, of("c2", grantsOf("c2").RoundTrip)), "b:2": ours, "c:3": ours}.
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
				node := replaced(&recreated, of("c1", grantsOf("c1").RoundTrip), of("c2", second.RoundTrip))
				c := holding(t, map[string]endpoint{"a:1": node}, "a:1")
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
					t.Fatalf("token %d after token %d: %v", current.Token(), old.Token(), err)
				}
				if !whileRetrying {
					released <- old.Release()
				}
				if err := <-released; !errors.Is(err, ErrLost) {
					t.Errorf("the release of the old lease returned %v", err)
				}
				if current.Err() != nil || second.until("x").IsZero() {
					t.Errorf("the new grant has ended: %v", current.Err())
				}
			})
		})
	}
}

// slowBy delays each response of an endpoint.
func slowBy(d time.Duration, e endpoint) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		if !sleep(r.Context(), d) {
			return nil, r.Context().Err()
		}
		return e(r)
	}
}

// The first server belongs to another cluster and grants the lease. The attempt ends before the
// vote has heard from the majority.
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

// Each call ends before the vote does. The vote continues, so a later call succeeds.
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
					t.Errorf("the last call returned %v", err)
				}
			})
		})
	}
}

// The new cluster has a grant with the name and token of an old lease. The old lease must neither
// act under that grant nor take it for its own.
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
				c := holding(t, map[string]endpoint{"a:1": replaced(&recreated, leaderOf("c1", 1), of("c2", second.RoundTrip))}, "a:1")
				defer c.Close()
				old := mustAcquire(t, c, "x", AcquireOptions{})
				recreated.Store(true)
				if _, lost := errors.AsType[*LostError](use(t, old)); !lost || old.State() != Lost {
					t.Errorf("no loss was returned, or the old lease is not lost: it is %v", old.State())
				}
				if name != "renewal" && second.count("/v1/registers/r")+second.count("/v1/renew") > 0 {
					t.Error("the new cluster has applied the call")
				}
			})
		})
	}
}

// of is an endpoint of a node of that cluster: each answer names it, and requests for
// another one are refused.
func of(cluster string, e endpoint) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		answer := e
		if asked := r.Header.Get(clusterHeader); asked != "" && asked != cluster {
			answer = func(*http.Request) (*http.Response, error) {
				return reply(wire.Problem{Status: 421, Code: "other_cluster"})
			}
		}
		resp, err := answer(r)
		if err == nil {
			if resp.Header == nil {
				resp.Header = make(http.Header)
			}
			resp.Header.Set(clusterHeader, cluster)
		}
		return resp, err
	}
}

// saysStatus answers a status request with the id of its cluster, and the rest as e does.
func saysStatus(cluster string, e endpoint) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/v1/status" {
			return reply(wire.Status{Role: "leader", Term: 1, ClusterID: cluster})
		}
		return e(r)
	}
}

// A node of another cluster among the servers grants nothing while ours has no leader, and
// tells no holder that its lease is lost: neither to a client from before, nor to a new one.
func TestClient_NodeOfAnotherCluster_ServesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, other := newGrants(), newGrants()
		other.cluster = "c2"
		begun := time.Now()
		ourNode := of("c1", func(r *http.Request) (*http.Response, error) {
			if d := time.Since(begun); d > 5*time.Second && d < 7*time.Second {
				return reply(wire.Problem{Status: 503, Code: "no_leader"})
			}
			return ours.RoundTrip(r)
		})
		nodes := map[string]endpoint{"a:1": ourNode, "b:2": ourNode, "c:3": of("c2", other.RoundTrip)}
		first := holding(t, nodes, "a:1", "b:2", "c:3")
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
			t.Errorf("the second got %v, want that it is held", err)
		}
		time.Sleep(10 * time.Second)
		if l.Err() != nil || len(other.held) != 0 {
			t.Errorf("the first: %v; granted by the other cluster: %v", l.Err(), other.held)
		}
		first.Close()
		second.Close()
	})
}

// The same if that node is listed first, and if its version does not name its cluster in a
// header.
func TestClient_NodeOfAnotherClusterFirst_ServesNobody(t *testing.T) {
	for name, wrap := range map[string]func(string, endpoint) endpoint{
		"with the header":    func(cluster string, e endpoint) endpoint { return of(cluster, saysStatus(cluster, e)) },
		"without the header": saysStatus,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ours, other := newGrants(), newGrants()
				other.cluster = "c2"
				c := holding(t, map[string]endpoint{
					"a:1": wrap("c1", ours.RoundTrip), "b:2": wrap("c1", ours.RoundTrip), "c:3": wrap("c2", other.RoundTrip),
				}, "c:3", "a:1", "b:2")
				l, err := c.Acquire(t.Context(), "x", AcquireOptions{})
				if err != nil || l.ClusterID() != "c1" {
					t.Fatalf("%+v, %v", l, err)
				}
				c.Close()
			})
		})
	}
}

// The same for new clients while so many of ours are dead that the rest are not most of the
// servers, however slowly they answer.
func TestClient_NodeOfAnotherCluster_SomeOfOursDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, other := newGrants(), newGrants()
		other.cluster = "c2"
		slow := func(r *http.Request) (*http.Response, error) {
			time.Sleep(100 * time.Millisecond)
			return of("c1", saysStatus("c1", ours.RoundTrip))(r)
		}
		c := holding(t, map[string]endpoint{
			"a:1": refuse, "b:2": slow, "c:3": slow, "d:4": of("c2", saysStatus("c2", other.RoundTrip)),
		}, "d:4", "a:1", "b:2", "c:3")
		var all sync.WaitGroup
		for _, name := range []string{"x", "y", "z"} { // each may be the first to hear of a cluster
			all.Go(func() {
				l, err := c.Acquire(t.Context(), name, AcquireOptions{})
				if err != nil {
					t.Errorf("%s: %v", name, err)
				} else if got := l.ClusterID(); got != "c1" {
					t.Errorf("%s was granted by cluster %s", name, got)
				}
			})
		}
		all.Wait()
		c.Close()
	})
}

// Nor does it if it was one of ours, and only one is left of the others: that one has no
// quorum, but knows of more nodes.
func TestClient_NodeSetUpAnew_OneOfOursLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := newGrants()
		other.cluster = "c2"
		left := of("c1", func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/status" {
				time.Sleep(10 * time.Millisecond) // the other one is the first to answer
				return reply(wire.Status{Role: "candidate", ClusterID: "c1", Peers: make([]wire.PeerStatus, 2)})
			}
			return reply(wire.Problem{Status: 503, Code: "no_leader"})
		})
		c := holding(t, map[string]endpoint{"a:1": refuse, "b:2": left, "c:3": of("c2", saysStatus("c2", other.RoundTrip))}, "c:3", "a:1", "b:2")
		if _, err := c.Acquire(t.Context(), "x", AcquireOptions{}); !errors.Is(err, ErrUnavailable) {
			t.Errorf("got %v, want that no server can serve", err)
		}
		c.Close()
	})
}

// When most of the servers are of another cluster, it was created in the place of ours, and
// is asked from then on.
func TestAPI_ClusterCreatedAnew_IsAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, g := "c1", newGrants()
		node := func(r *http.Request) (*http.Response, error) { return of(cluster, g.RoundTrip)(r) }
		api := network{"a:1": node, "b:2": node, "c:3": refuse}.client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
		for _, cluster = range []string{"c1", "c2"} {
			if _, err := api.Lease(t.Context(), "x", Linearizable); err != nil {
				t.Errorf("%s: %v", cluster, err)
			}
		}
	})
}

// If nobody else is there the error says what is amiss.
func TestAPI_NodeOfAnotherCluster_IsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, gone := newGrants(), false
		node := func(r *http.Request) (*http.Response, error) {
			if gone {
				return refuse(r)
			}
			return of("c1", g.RoundTrip)(r)
		}
		api := network{"a:1": node, "b:2": node, "c:3": of("c2", g.RoundTrip)}.client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
		if _, err := api.Lease(t.Context(), "x", Linearizable); err != nil {
			t.Fatal(err)
		}
		gone = true
		_, err := api.Lease(t.Context(), "x", Linearizable)
		if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "c:3: the node belongs to cluster c2, not to cluster c1") {
			t.Errorf("got %v", err)
		}
	})
}

// Once a client is closed nothing goes out in its name, by whichever way it is asked.
func TestClient_Closed_SaysSo(t *testing.T) {
	g := newGrants()
	c := holding(t, map[string]endpoint{"a:1": g.RoundTrip}, "a:1")
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, api := t.Context(), c.API()
	for what, call := range map[string]func() error{
		"Acquire": func() error { _, err := c.Acquire(ctx, "x", AcquireOptions{}); return err },
		"Elect": func() error {
			return c.Elect(ctx, "x", ElectOptions{}, func(context.Context, *Lease) error { return nil })
		},
		"Observe": func() error { return lastOf(c.Observe(ctx, "x")) },
		"List":    func() error { return lastOf(c.List(ctx, "")) },
		"Watch":   func() error { return lastOf(c.Watch(ctx, WatchOptions{})) },
		"API.Revoke": func() error {
			_, err := api.Revoke(ctx, wire.RevokeRequest{Name: "x", Token: 1, Reason: "r"})
			return err
		},
		"API.Lease":   func() error { _, err := api.Lease(ctx, "x", ""); return err },
		"API.Status":  func() error { _, err := api.Status(ctx, "a:1"); return err },
		"API.Acquire": func() error { _, err := api.Acquire(ctx, acquireA); return err },
	} {
		if err := call(); !errors.Is(err, ErrClosed) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if len(g.calls) != 0 {
		t.Errorf("the server was asked: %v", g.calls)
	}
}

// A watch that is under way ends too.
func TestClient_Close_EndsAWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked []string
		c := holding(t, map[string]endpoint{"a:1": streams(&asked, saysAndGoesOn(beat(10)))}, "a:1")
		time.AfterFunc(5*time.Second, func() { c.Close() })
		if err := lastOf(c.Watch(t.Context(), WatchOptions{})); !errors.Is(err, ErrClosed) {
			t.Errorf("got %v", err)
		}
	})
}

// lastOf returns the error with which an iteration ends.
func lastOf[T any](all func(func(T, error) bool)) (last error) {
	all(func(_ T, err error) bool { last = err; return true })
	return last
}
