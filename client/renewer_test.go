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

// As long as one endpoint works, the lease is never lost and the server never expires it, however the
// other endpoints fail.
func TestClient_Renew_OneEndpointWorks(t *testing.T) {
	for name, bad := range map[string]func(*grants) endpoint{"hangs": hangs, "drops responses": dropsResponses, "resets": resets, "fails": fails} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGrants()
				c := clientOf(t, map[string]endpoint{"a:1": bad(g), "b:2": bad(g), "c:3": g.RoundTrip}, "a:1", "b:2", "c:3")
				for _, ttl := range []time.Duration{time.Second, 10 * time.Second} {
					l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: ttl})
					if err != nil {
						t.Fatal(err)
					}
					for range 400 {
						time.Sleep(ttl / 20)
						if err := l.Err(); err != nil {
							t.Fatalf("TTL %v: the lease ended with %v", ttl, err)
						}
						if time.Now().After(g.until("x")) {
							t.Fatalf("TTL %v: the server has expired the grant while the client holds the lease", ttl)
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

// The lease survives if only one of five endpoints works, that endpoint is slow, and it changes after
// every TTL.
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
		c := clientOf(t, endpoints, servers...)
		l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: ttl})
		if err != nil {
			t.Fatal(err)
		}
		random := rand.New(rand.NewPCG(1, 2))
		for round := range 50 {
			working.Store(random.Int64N(int64(len(servers))))
			time.Sleep(ttl)
			if err := l.Err(); err != nil {
				t.Errorf("round %d: the lease ended with %v", round, err)
				break
			}
		}
		_ = l.Release()
		time.Sleep(ttl) // let the slow requests finish
	})
}

// The lease survives if the request or the response of a single renewal is delayed by half the TTL.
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
			c := clientOf(t, map[string]endpoint{"a:1": slow}, "a:1")
			l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: ttl})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			if l.Err() != nil || n.Load() < 20 { // the lease may be uncertain at this moment
				t.Errorf("after a minute and %d renewals, the lease has the error %v; want at least 20 and no error", n.Load(), l.Err())
			}
			if err := l.Release(); err != nil {
				t.Error(err)
			}
			time.Sleep(ttl) // let the last slow request finish
		})
	}
}

// When all endpoints fail, each in a random way, the lease changes from held to uncertain to lost. It
// is lost before the server could grant it again.
func TestClient_Renew_AllEndpointsFail_LosesTheLeaseInTime(t *testing.T) {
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
			c := clientOf(t, map[string]endpoint{"a:1": serve("a"), "b:2": serve("b"), "c:3": serve("c")}, "a:1", "b:2", "c:3")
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
				t.Errorf("TTL %v: the lease was lost %v before the grant expires, want more than 0 and at most 3/4 of the TTL", ttl, until)
			}
			var lost *LostError
			if !errors.Is(l.Err(), ErrLost) || !errors.As(context.Cause(l.Context()), &lost) || lost.Name != "x" {
				t.Errorf("the lease has the error %v, want a LostError for x", l.Err())
			}
			if !seen[Held] || !seen[Uncertain] {
				t.Errorf("the lease had the states %v before the loss, want held and uncertain", seen)
			}
		})
	}
}

// When the server refuses a renewal because the grant has ended, the lease is lost immediately, without
// waiting for its deadline.
func TestClient_Renew_Refusal_EndsTheLeaseImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		c := clientOf(t, map[string]endpoint{"a:1": g.RoundTrip}, "a:1")
		l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: 3 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		g.revoke("x")
		<-l.Done()
		var lost *LostError
		if !errors.As(l.Err(), &lost) || lost.How != "expired" || lost.Index != 99 || time.Since(begun) > time.Second {
			t.Errorf("the lease ended after %v with %v, want the server's reason within 1s", time.Since(begun), l.Err())
		}
		if err := l.Release(); !errors.Is(err, ErrLost) || g.count("/v1/release") != 0 {
			t.Errorf("Release returned %v, want ErrLost and no request", err)
		}
	})
}

// The client renews many leases in a few batches. If a proxy refuses renew-many, the client renews
// each lease separately.
func TestClient_Renew_BatchesManyLeases(t *testing.T) {
	for _, refused := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := newGrants()
			g.refusesBatches = refused
			c := clientOf(t, map[string]endpoint{"a:1": g.RoundTrip}, "a:1")
			const ttl = 10 * time.Second
			n := 500
			if refused { // each renewal needs its own request
				n = 50
			}
			var leases []*Lease
			for i := range n {
				// The names are long, so that the size of the body limits a batch.
				l, err := c.Acquire(t.Context(), fmt.Sprintf("jobs/%0200d", i), AcquireOptions{TTL: ttl})
				if err != nil {
					t.Fatal(err)
				}
				leases = append(leases, l)
			}
			time.Sleep(time.Minute)
			for _, l := range leases {
				if l.State() != Held {
					t.Fatalf("%s is not held; its error is %v", l.Name(), l.Err())
				}
			}
			g.mu.Lock()
			renewals, batches, singles := g.renewals, len(g.batches), g.calls["/v1/renew"]
			g.mu.Unlock()
			// A renewal is due every TTL/3, which makes 18 in 6 TTLs. It may be sent a fifth of that
			// interval early, and another fifth earlier to join a batch.
			if renewals < 18*n || renewals > 32*n {
				t.Errorf("each lease was renewed %d times, want 18 to 32", renewals/n)
			}
			if !refused && (renewals/batches < 20 || singles > n) || refused && singles != renewals {
				t.Errorf("batches refused: %v: %d renewals used %d batches and %d single requests; want large batches unless they are refused", refused, renewals, batches, singles)
			}
			t.Logf("batches refused: %v: %d renewals used %d batches and %d single requests", refused, renewals, batches, singles)
			if err := c.Close(); err != nil {
				t.Error(err)
			}
			if len(g.held) != 0 {
				t.Errorf("%d leases are held after Close", len(g.held))
			}
		})
	}
}

// A batch that gets no response does not delay other leases, and its own leases are renewed by a later
// batch.
func TestClient_Renew_StuckBatch_LosesNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		var mu sync.Mutex
		stuck, batches := make(map[string]bool), 0 // stuck has the names whose latest batch got no response
		c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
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
		mu.Lock() // the handler of a cancelled request may still be running
		defer mu.Unlock()
		if lost > 0 || batches < 100 {
			t.Errorf("leases were seen lost %d times and %d batches were stuck, want 0 and at least 100", lost, batches)
		}
	})
}

// A renewal counts even if its response arrives after the next renewal was sent. The lease stays held
// as long as a response arrives before the deadline.
func TestClient_Renew_LateResponsesCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 3 * time.Second
		g := newGrants()
		var most, inFlight atomic.Int64
		slow := func(r *http.Request) (*http.Response, error) {
			if !strings.Contains(r.URL.Path, "renew") {
				return g.RoundTrip(r)
			}
			most.Store(max(most.Load(), inFlight.Add(1)))
			defer inFlight.Add(-1)
			resp, err := g.RoundTrip(r)
			select {
			case <-time.After(ttl / 2):
				return resp, err
			case <-r.Context().Done():
				return nil, r.Context().Err()
			}
		}
		c := clientOf(t, map[string]endpoint{"a:1": slow}, "a:1")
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
				t.Fatal("the server has expired the grant while the client holds the lease")
			}
		}
		if n := most.Load(); n < 2 || n > 8 { // the regular renewals, and at most six final attempts
			t.Errorf("%d renewals were in flight at the same time, want 2 to 8", n)
		}
		if err := l.Release(); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if n := inFlight.Load(); n != 0 {
			t.Errorf("%d renewals have outlived the lease", n)
		}
	})
}
