package client

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// trio is a cluster whose nodes advertise the addresses n0:1, n1:1 and n2:1. The addresses alias0:1,
// alias1:1 and alias2:1 lead to the same nodes.
type trio struct {
	grants      *grants
	onlyAliases bool // packets to the advertised addresses are dropped
	noStatus    bool // a proxy refuses /v1/status

	leader   atomic.Int64
	frozen   [3]atomic.Bool
	cut      atomic.Bool  // all requests are dropped
	delay    atomic.Int64 // how long the leader takes for a write
	renewals atomic.Int64 // number of renewals that have reached the leader
}

func (c *trio) RoundTrip(r *http.Request) (*http.Response, error) {
	name := r.URL.Hostname()
	i := int(name[len(name)-1] - '0')
	if c.onlyAliases && name[0] == 'n' || c.frozen[i].Load() || c.cut.Load() {
		return hang(r)
	}
	resp, err := inCluster("c1", func(r *http.Request) (*http.Response, error) { return c.serve(i, r) })(r)
	if err == nil {
		resp.Header.Set("X-Leasehold-Node", fmt.Sprint("n", i))
	}
	return resp, err
}

func (c *trio) serve(i int, r *http.Request) (*http.Response, error) {
	leader := int(c.leader.Load())
	named := &wire.Node{ID: fmt.Sprint("n", leader), Address: fmt.Sprintf("n%d:1", leader)}
	switch {
	case r.URL.Path == "/v1/status" && c.noStatus:
		return reply(wire.Problem{Status: http.StatusForbidden, Code: "forbidden"})
	case r.URL.Path == "/v1/status" && i == leader:
		return reply(wire.Status{Role: "leader", Leader: named})
	case r.URL.Path == "/v1/status":
		return reply(wire.Status{Role: "follower", Leader: named})
	case r.URL.Path == "/v1/cluster":
		return reply(wire.Cluster{Members: []wire.Member{}})
	case i != leader:
		return followerOf("http://" + named.Address)(r)
	case r.Method == http.MethodPut:
		return reply(struct{}{})
	case r.URL.Path == "/v1/renew":
		c.renewals.Add(1)
	}
	if !sleep(r.Context(), time.Duration(c.delay.Load())) {
		return nil, r.Context().Err()
	}
	return c.grants.RoundTrip(r)
}

// client returns a client whose servers begin with prefix, which is "n" or "alias".
func (c *trio) client(t *testing.T, prefix string) *Client {
	c.grants = newGrants()
	servers := []string{prefix + "0:1", prefix + "1:1", prefix + "2:1"}
	client, err := New(Config{Servers: servers, Holder: "h", HTTPClient: &http.Client{Transport: c}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// The manual promises that a lease survives an outage of almost 0.6 × TTL. That must hold even if the
// client's leader queries fail.
func TestClient_LeaderFreezes_LeaseSurvivesWithoutLeaderQueries(t *testing.T) {
	const ttl = 2 * time.Second
	for _, obstacle := range []string{"lost leader queries", "refused leader queries", "unreachable addresses"} {
		for seed := range uint64(20) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 1))
				c := &trio{noStatus: obstacle == "refused leader queries", onlyAliases: obstacle == "unreachable addresses"}
				l := mustAcquire(t, c.client(t, "alias"), "x", AcquireOptions{TTL: ttl})
				time.Sleep(ttl + time.Duration(random.Int64N(int64(ttl))))
				c.frozen[0].Store(true)
				c.cut.Store(obstacle == "lost leader queries")
				time.Sleep(ttl * 59 / 100)
				c.leader.Store(1 + random.Int64N(2))
				c.cut.Store(false)
				time.Sleep(ttl)
				if err := l.Err(); err != nil {
					t.Errorf("%s, seed %d: the lease ended with %v", obstacle, seed, err)
				}
			})
		}
	}
}

func TestClient_SlowLeaderUnderAnAlias_GetsEachRenewalOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(trio)
		mustAcquire(t, c.client(t, "alias"), "x", AcquireOptions{})
		c.delay.Store(int64(time.Second))
		time.Sleep(time.Minute)
		if got := c.renewals.Load(); got > 21 {
			t.Errorf("the leader got %d renewals in a minute, want at most 21", got)
		}
	})
}

func TestAPI_RequestThatIsNotIdempotent_AvoidsAFrozenLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(trio)
		c.leader.Store(1)
		c.frozen[1].Store(true)
		time.AfterFunc(500*time.Millisecond, func() { c.leader.Store(2) })
		r, _ := post("/v1/registers/r", struct{}{})
		r.method, r.notIdempotent = http.MethodPut, true
		if _, err := call[wire.Write](t.Context(), c.client(t, "n").api, r); err != nil {
			t.Errorf("the write failed: %v", err)
		}
	})
}

// Round trips take longer than the vote that chooses the client's cluster, so the choice stays
// provisional. The members' responses must still keep the client from moving to a node that was
// restored from a backup.
func TestAPI_SlowLinks_NoMoveWhileAMemberResponds(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 2))
			ours, restored := origin{"c1", "first"}, origin{"c1", "second"}
			var crashed atomic.Bool
			electing := nodeOf(ours, func(r *http.Request) (*http.Response, error) {
				if r.URL.Path == "/v1/status" {
					return reply(wire.Status{Role: "candidate"})
				}
				return reply(wire.Problem{Status: http.StatusServiceUnavailable, Code: "no_leader"})
			})
			rtt := voteTimeout + time.Duration(10+random.IntN(300))*time.Millisecond
			api := network{
				"a:1": slowBy(rtt, replaced(&crashed, nodeOf(ours, grantsOf("c1").RoundTrip), refuse)),
				"b:2": slowBy(rtt, replaced(&crashed, nodeOf(ours, followerOf("http://a:1")), electing)),
				"x:9": slowBy(rtt, nodeOf(restored, grantsOf("c1").RoundTrip)),
			}.client(t, Config{Servers: []string{"a:1", "b:2", "x:9"}})
			defer api.Close()
			time.AfterFunc(time.Duration(5000+random.IntN(2000))*time.Millisecond, func() { crashed.Store(true) })
			for begun := time.Now(); time.Since(begun) < 15*time.Second; time.Sleep(100 * time.Millisecond) {
				_, _ = api.Acquire(t.Context(), wire.AcquireRequest{Name: "job", Holder: "h", TTLMillis: 60_000})
			}
			if api.pin.moves.Load() > 0 {
				t.Errorf("seed %d: the client has moved to the restored node", seed)
			}
		})
	}
}

func TestAPI_Watch_IgnoresTheRefusalOfAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		foreign := inCluster("c2", respond(http.StatusServiceUnavailable, `{"code":"no_leader"}`))
		nodes := network{"x:1": foreign, "a:1": leaderOf("c1", 1), "b:2": followerOf("http://a:1")}
		api := nodes.client(t, Config{Servers: []string{"x:1", "a:1", "b:2"}})
		defer api.Close()
		for _, err := range api.Watch(within(t, 5*time.Second), WatchOptions{Since: new(uint64(0))}) {
			if err != nil {
				t.Errorf("the watch failed: %v", err)
			}
			break
		}
	})
}

// The first server redirects to the leader of another cluster. A proxy in front of that leader could
// drop the client's list of servers, so the client must not follow the redirect.
func TestClient_FirstServerIsAForeignFollower_ItsLeaderGetsNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		foreign := grantsOf("c2")
		c := clientOf(t, map[string]endpoint{
			"x:1": inCluster("c2", follows("y:1")), "y:1": inCluster("c2", foreign.RoundTrip),
			"a:1": leaderOf("c1", 1), "b:2": followerOf("http://a:1"),
		}, "x:1", "a:1", "b:2")
		defer c.Close()
		mustAcquire(t, c, "x", AcquireOptions{})
		if got := foreign.count("/v1/acquire"); got > 0 {
			t.Errorf("the leader of the other cluster got %d acquires", got)
		}
	})
}

// Two proxies lead to the same node, or to the leader and to a follower whose redirect cannot be followed.
func TestAPI_OneOfTwoProxiesHangs_TheOtherServesPromptly(t *testing.T) {
	for _, followerFirst := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := &trio{grants: newGrants()}
			var hangs, hasAnswered atomic.Bool
			via := func(node string) endpoint {
				return func(r *http.Request) (*http.Response, error) {
					r = r.Clone(r.Context())
					r.URL.Host = node
					return c.RoundTrip(r)
				}
			}
			second := func(r *http.Request) (*http.Response, error) {
				if followerFirst && hangs.Load() && (r.URL.Path == "/v1/status" || !hasAnswered.Swap(true)) {
					return via("n1:1")(r)
				}
				return via("n0:1")(r)
			}
			nodes := network{"p:1": replaced(&hangs, via("n0:1"), hang), "q:1": second}
			api := nodes.client(t, Config{Servers: []string{"p:1", "q:1"}, DisableDiscovery: true})
			defer api.Close()
			if _, err := api.Lease(t.Context(), "x", Linearizable); err != nil {
				t.Fatal(err)
			}
			hangs.Store(true)
			if _, err := api.Acquire(within(t, time.Second), acquireA); err != nil {
				t.Errorf("follower first: %v: the acquire returned %v, want a grant through the second proxy", followerFirst, err)
			}
		})
	}
}

func TestAPI_SlowLinks_VoteOnceAndChooseTheMajority(t *testing.T) {
	for _, rtt := range []time.Duration{500 * time.Millisecond, 1200 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			foreign := grantsOf("c2")
			api := network{
				"x:1": slowBy(rtt, notConfirming("c2", inCluster("c2", foreign.RoundTrip))),
				"a:1": slowBy(rtt, leaderOf("c1", 1)), "b:2": slowBy(rtt, followerOf("http://a:1")),
			}.client(t, Config{Servers: []string{"x:1", "a:1", "b:2"}})
			defer api.Close()
			if g, err := api.Acquire(t.Context(), acquireA); err != nil || g.ClusterID != "c1" || !api.pin.isSettled() {
				t.Fatalf("round trip %v: got a grant of %q (%v), want c1 and a settled pin", rtt, g.ClusterID, err)
			}
			begun := time.Now()
			if _, err := api.Lease(t.Context(), "x", Linearizable); err != nil || time.Since(begun) != rtt {
				t.Errorf("a read returned %v after %v, want one round trip of %v", err, time.Since(begun), rtt)
			}
		})
	}
}
