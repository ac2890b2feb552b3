package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// While one endpoint works the lease is never lost, whatever the others do, and
// it is never held without the server having it.
func TestClient_Renew_OneEndpointWorks(t *testing.T) {
	for name, bad := range map[string]func(*grants) endpoint{"hangs": hangs, "drops answers": deaf, "resets": resets, "fails": fails} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGrants()
				c := holding(t, map[string]endpoint{"a:1": bad(g), "b:2": bad(g), "c:3": g.RoundTrip}, "a:1", "b:2", "c:3")
				for _, ttl := range []time.Duration{time.Second, 10 * time.Second} {
					l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: ttl})
					if err != nil {
						t.Fatal(err)
					}
					for range 400 {
						time.Sleep(ttl / 20)
						if err := l.Err(); err != nil {
							t.Fatalf("TTL %v: %v", ttl, err)
						}
						if time.Now().After(g.until("x")) {
							t.Fatalf("TTL %v: the server has let it run out", ttl)
						}
					}
					if err := l.Release(); err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// The same if the one that works is always late, as on a busy machine, and is another one each time.
func TestClient_Renew_OneSlowEndpointWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 5 * time.Second
		g := newGrants()
		var working atomic.Int64
		endpoints, servers := make(map[string]endpoint), []string{"a:1", "b:2", "c:3", "d:4", "e:5"}
		for i, server := range servers {
			endpoints[server] = func(r *http.Request) (*http.Response, error) {
				if working.Load() != int64(i) {
					return hang(r)
				}
				time.Sleep(500 * time.Millisecond)
				return g.RoundTrip(r)
			}
		}
		c := holding(t, endpoints, servers...)
		l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: ttl})
		if err != nil {
			t.Fatal(err)
		}
		random := rand.New(rand.NewPCG(1, 2))
		for round := range 50 {
			working.Store(random.Int64N(int64(len(servers))))
			time.Sleep(ttl)
			if err := l.Err(); err != nil {
				t.Errorf("round %d: %v", round, err)
				break
			}
		}
		_ = l.Release()
		time.Sleep(ttl) // the last slow ones end
	})
}

// One renewal that takes half the TTL, on its way there or back, loses nothing.
func TestClient_Renew_DelayedByHalfTheTTL(t *testing.T) {
	for _, back := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := newGrants()
			const ttl = 3 * time.Second
			var n atomic.Int64
			slow := func(r *http.Request) (*http.Response, error) {
				if r.URL.Path != "/v1/renew" {
					return g.RoundTrip(r)
				}
				if n.Add(1)%5 != 2 {
					return g.RoundTrip(r)
				}
				if back {
					resp, err := g.RoundTrip(r)
					time.Sleep(ttl / 2)
					return resp, err
				}
				time.Sleep(ttl / 2)
				return g.RoundTrip(r)
			}
			c := holding(t, map[string]endpoint{"a:1": slow}, "a:1")
			l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: ttl})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			if l.Err() != nil || n.Load() < 20 { // it may be uncertain just now
				t.Errorf("after a minute and %d renewals: %v", n.Load(), l.Err())
			}
			if err := l.Release(); err != nil {
				t.Error(err)
			}
			time.Sleep(ttl) // the last slow one ends
		})
	}
}

// With all endpoints dead, each in its way, the lease goes from held to uncertain to
// lost, and that before the server could grant it again.
func TestClient_Renew_AllEndpointsDead(t *testing.T) {
	bads := []func(*grants) endpoint{hangs, resets, fails, func(*grants) endpoint { return refuse }}
	for round := range 200 {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(3, uint64(round)))
			g := newGrants()
			var mu sync.Mutex
			dead := make(map[string]endpoint)
			serve := func(name string) endpoint {
				return func(r *http.Request) (*http.Response, error) {
					mu.Lock()
					bad := dead[name]
					mu.Unlock()
					if bad != nil {
						return bad(r)
					}
					return g.RoundTrip(r)
				}
			}
			c := holding(t, map[string]endpoint{"a:1": serve("a"), "b:2": serve("b"), "c:3": serve("c")}, "a:1", "b:2", "c:3")
			defer c.Close()
			ttl := time.Duration(100+random.IntN(10_000)) * time.Millisecond
			l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: ttl})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Duration(random.Int64N(int64(5 * ttl))))
			mu.Lock()
			for _, name := range []string{"a", "b", "c"} {
				dead[name] = bads[random.IntN(len(bads))](g)
			}
			mu.Unlock()
			seen := map[State]bool{}
			for l.State() != Lost {
				seen[l.State()] = true
				select {
				case <-l.Done():
				case <-time.After(ttl / 50):
				}
			}
			<-l.Done()
			until := time.Until(g.until("x"))
			if until <= 0 || until > ttl*3/4 {
				t.Errorf("TTL %v: lost %v before the server could grant it again", ttl, until)
			}
			var lost *LostError
			if !errors.Is(l.Err(), ErrLost) || !errors.As(context.Cause(l.Context()), &lost) || lost.Name != "x" {
				t.Errorf("error %v", l.Err())
			}
			if !seen[Held] || !seen[Uncertain] {
				t.Errorf("it was only %v", seen)
			}
		})
	}
}

// What the server says counts at once: a revoked lease is lost with the next
// renewal.
func TestClient_Renew_Revoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		c := holding(t, map[string]endpoint{"a:1": g.RoundTrip}, "a:1")
		l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: 3 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		g.revoke("x")
		<-l.Done()
		var lost *LostError
		if !errors.As(l.Err(), &lost) || lost.How != "expired" || lost.Index != 99 || time.Since(begun) > time.Second {
			t.Errorf("after %v: %v", time.Since(begun), l.Err())
		}
		if err := l.Release(); !errors.Is(err, ErrLost) || g.count("/v1/release") != 0 {
			t.Errorf("release: %v", err)
		}
	})
}

// Many leases go out together, spread over time, by few requests; those of a client
// whose servers do not know that call go out one by one.
func TestClient_Renew_Many(t *testing.T) {
	for _, old := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := newGrants()
			g.old = old
			c := holding(t, map[string]endpoint{"a:1": g.RoundTrip}, "a:1")
			const ttl = 10 * time.Second
			n := 500
			if old { // each is a request of its own
				n = 50
			}
			var leases []*Lease
			for i := range n {
				// Long names, so that it is the size of the body that bounds a batch.
				l, err := c.Acquire(t.Context(), fmt.Sprintf("jobs/%0200d", i), AcquireOptions{TTL: ttl})
				if err != nil {
					t.Fatal(err)
				}
				leases = append(leases, l)
			}
			time.Sleep(time.Minute)
			for _, l := range leases {
				if l.State() != Held {
					t.Fatalf("%s: %v", l.Name(), l.Err())
				}
			}
			g.mu.Lock()
			renewals, batches, singles := g.renewals, len(g.batches), g.calls["/v1/renew"]
			g.mu.Unlock()
			// 6 TTLs have 18 thirds; a renewal may come a fifth of a third early, and
			// another fifth when others go.
			if renewals < 18*n || renewals > 32*n {
				t.Errorf("%d renewals a lease", renewals/n)
			}
			if !old && (renewals/batches < 20 || singles > n) || old && singles != renewals {
				t.Errorf("old %v: %d renewals by %d batches and %d single ones", old, renewals, batches, singles)
			}
			t.Logf("old %v: %d renewals by %d batches and %d single ones", old, renewals, batches, singles)
			if err := c.Close(); err != nil {
				t.Error(err)
			}
			if len(g.held) != 0 {
				t.Errorf("%d leases are held after Close", len(g.held))
			}
		})
	}
}

// A batch that is stuck delays no lease but its own, and these are renewed by the next.
func TestClient_Renew_StuckBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		var mu sync.Mutex
		stuck, batches := make(map[string]bool), 0 // names in a batch that was stuck, and since then in none
		c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			if r.URL.Path != "/v1/renew-many" {
				return g.RoundTrip(r)
			}
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(body))
			var many wire.RenewManyRequest
			_ = json.Unmarshal(body, &many)
			mu.Lock()
			again := slices.ContainsFunc(many.Renewals, func(one wire.Renewal) bool { return stuck[one.Name] })
			hangs := !again && rand.N(2) == 0
			for _, one := range many.Renewals {
				stuck[one.Name] = hangs
			}
			if hangs {
				batches++
			}
			mu.Unlock()
			if hangs {
				return hang(r)
			}
			return g.RoundTrip(r)
		}}, "a:1")
		var leases []*Lease
		for i := range 1000 {
			ttl := time.Duration(1+i%5) * 3 * time.Second
			l, err := c.Acquire(t.Context(), fmt.Sprint("jobs/", i), AcquireOptions{TTL: ttl})
			if err != nil {
				t.Fatal(err)
			}
			leases = append(leases, l)
			time.Sleep(time.Millisecond)
		}
		lost := 0
		for range 100 {
			time.Sleep(time.Second)
			for _, l := range leases {
				if l.State() == Lost {
					lost++
				}
			}
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		mu.Lock() // a request that was given up may still be on its way out
		defer mu.Unlock()
		if lost > 0 || batches < 100 {
			t.Errorf("%d were seen lost, %d batches were stuck", lost, batches)
		}
	})
}

// A cluster that takes long to answer has renewed the lease all the same. So it is held
// as long as an answer comes before the deadline.
func TestClient_Renew_LateAnswersCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 3 * time.Second
		g := newGrants()
		var most, under atomic.Int64
		slow := func(r *http.Request) (*http.Response, error) {
			if !strings.Contains(r.URL.Path, "renew") {
				return g.RoundTrip(r)
			}
			most.Store(max(most.Load(), under.Add(1)))
			defer under.Add(-1)
			answer, err := g.RoundTrip(r)
			select {
			case <-time.After(ttl / 2):
				return answer, err
			case <-r.Context().Done():
				return nil, r.Context().Err()
			}
		}
		c := holding(t, map[string]endpoint{"a:1": slow}, "a:1")
		l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: ttl})
		if err != nil {
			t.Fatal(err)
		}
		for range 1000 {
			time.Sleep(ttl / 10)
			if err := l.Err(); err != nil {
				t.Fatal(err)
			}
			if time.Now().After(g.until("x")) {
				t.Fatal("the server has let it run out, and the client believes that it holds it")
			}
		}
		if n := most.Load(); n < 2 || n > 8 { // the regular ones, and at most six last calls
			t.Errorf("%d renewals were on their way at a time, want 2 to 8", n)
		}
		if err := l.Release(); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if n := under.Load(); n != 0 {
			t.Errorf("%d renewals have outlived the lease", n)
		}
	})
}
