package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/httpapi"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// startNodes starts nodes that serve the API, and returns a transport that reaches them.
func startNodes(t *testing.T, count int) (*clustertest.Cluster, *http.Transport) {
	t.Helper()
	c := clustertest.New(t, count, clustertest.Options{ServeOn: func(n *cluster.Node, l net.Listener) io.Closer {
		cfg := httpapi.DefaultConfig()
		cfg.Insecure = true // some tests reach the nodes at the name of a balancer
		cfg.Backend = n
		s, err := httpapi.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		go s.Serve(l)
		return s
	}})
	network := c.Net.Host("client:1")
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return network.Dial(ctx, address) },
	}
	return c, transport
}

// newCluster starts three nodes that serve the API, and a client of all of them.
func newCluster(t *testing.T) (*clustertest.Cluster, *client.API) {
	t.Helper()
	c, transport := startNodes(t, 3)
	cl, err := client.NewAPI(client.Config{
		Servers:    []string{clustertest.AddressOf("n1"), clustertest.AddressOf("n2"), clustertest.AddressOf("n3")},
		HTTPClient: &http.Client{Transport: transport},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(transport.CloseIdleConnections)
	c.Leader()
	return c, cl
}

// Each waiter is granted the lease exactly once and in the order of the queue, although the leader
// crashes or is isolated when half of the waiters have been served.
func TestAPI_Acquire_Wait_KeepsTheOrderAcrossAFailover(t *testing.T) {
	for _, how := range []string{"crash", "isolate"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, cl := newCluster(t)
				first, err := cl.Acquire(t.Context(), wire.AcquireRequest{Name: "l", Holder: "first", TTLMillis: 60_000})
				if err != nil {
					t.Fatal(err)
				}
				const waiters = 30
				var mu sync.Mutex
				var order []int
				var all sync.WaitGroup
				for i := range waiters {
					all.Go(func() {
						holder := fmt.Sprint("w", i)
						g, err := cl.Acquire(t.Context(), wire.AcquireRequest{Name: "l", Holder: holder, TTLMillis: 60_000, WaitMillis: 120_000})
						if err != nil {
							t.Errorf("the acquire of %s failed: %v", holder, err)
							return
						}
						mu.Lock()
						order = append(order, i)
						half := len(order) == waiters/2
						mu.Unlock()
						if half {
							leader := c.Leader().ID()
							if how == "crash" {
								c.Crash(leader)
							} else {
								c.Isolate(leader)
								c.Net.Cut("client:1", clustertest.AddressOf(leader))
								c.Net.Cut(clustertest.AddressOf(leader), "client:1")
							}
						}
						if _, err := cl.Release(t.Context(), wire.ReleaseRequest{Name: "l", Holder: holder, Token: g.Token}); err != nil {
							t.Errorf("the release of %s failed: %v", holder, err)
						}
					})
					time.Sleep(10 * time.Millisecond)
				}
				if _, err := cl.Release(t.Context(), wire.ReleaseRequest{Name: "l", Holder: "first", Token: first.Token}); err != nil {
					t.Fatal(err)
				}
				all.Wait()
				if len(order) != waiters || !slices.IsSorted(order) {
					t.Errorf("the lease was granted in the order %v, want all %d waiters in order", order, waiters)
				}
			})
		})
	}
}

// When the wait time ends, Acquire returns ErrWaitTimeout and the waiter leaves the queue.
func TestAPI_Acquire_Wait_TimeoutLeavesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, cl := newCluster(t)
		if _, err := cl.Acquire(t.Context(), wire.AcquireRequest{Name: "l", Holder: "a", TTLMillis: 60_000, LockDelayMillis: 5000}); err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		_, err := cl.Acquire(t.Context(), wire.AcquireRequest{Name: "l", Holder: "b", TTLMillis: 60_000, WaitMillis: 30_000})
		if took := time.Since(begun); !errors.Is(err, client.ErrWaitTimeout) || took < 30*time.Second || took > 31*time.Second {
			t.Errorf("Acquire returned %v after %v, want ErrWaitTimeout after 30s", err, took)
		}
		if l, err := cl.Lease(t.Context(), "l", client.Linearizable); err != nil || l.Waiters != 0 || l.Holder != "a" {
			t.Errorf("after the timeout, the lease is %+v (error %v); want holder a and no waiters", l, err)
		}
		time.Sleep(31 * time.Second)
		if _, err := cl.Acquire(t.Context(), wire.AcquireRequest{Name: "l", Holder: "b", TTLMillis: 60_000}); !errors.Is(err, lease.ErrCooling) {
			t.Errorf("Acquire after the expiry returned %v, want ErrCooling", err)
		}
	})
}

func TestAPI_Acquire_Wait_CancellationLeavesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, cl := newCluster(t)
		if _, err := cl.Acquire(t.Context(), wire.AcquireRequest{Name: "l", Holder: "a", TTLMillis: 60_000}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := cl.Acquire(ctx, wire.AcquireRequest{Name: "l", Holder: "b", TTLMillis: 60_000, WaitMillis: 30_000}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Acquire returned %v, want DeadlineExceeded", err)
		}
		time.Sleep(20 * time.Millisecond)
		if l, err := cl.Lease(t.Context(), "l", client.Linearizable); err != nil || l.Waiters != 0 {
			t.Errorf("after the cancellation, the lease is %+v (error %v); want no waiters", l, err)
		}
	})
}

// Each attempt requests only the remaining wait time. A wait above the server's limit is sent
// unchanged, so that the server can reject it.
func TestAPI_Acquire_Wait_RetriesSendTheRemainingTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waits []int64
		network := clustertest.Prepare(t, 1, clustertest.Options{}).Net.Host("n1:8000")
		l, err := network.Listen("n1:8000")
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v1/acquire" {
				fmt.Fprint(w, `[{"name":"l","holder":"a","state":"queued"}]`) // the client checks its wait
				return
			}
			var a wire.AcquireRequest
			body, _ := io.ReadAll(r.Body)
			if err := json.Unmarshal(body, &a); err != nil {
				t.Error(err)
			}
			waits = append(waits, a.WaitMillis)
			if len(waits) < 3 {
				time.Sleep(2 * time.Second)
				w.WriteHeader(503)
				fmt.Fprint(w, `{"status":503,"code":"no_leader"}`)
				return
			}
			fmt.Fprint(w, `{"name":"l","holder":"a","token":7}`)
		})}
		go server.Serve(l)
		defer server.Close()
		transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return network.Dial(ctx, address) }}
		defer transport.CloseIdleConnections()
		cl, err := client.NewAPI(client.Config{Servers: []string{"n1:8000"}, HTTPClient: &http.Client{Transport: transport}})
		if err != nil {
			t.Fatal(err)
		}
		request := wire.AcquireRequest{Name: "l", Holder: "a", TTLMillis: 1000, WaitMillis: 3000}
		if g, err := cl.Acquire(t.Context(), request); err != nil || g.Token != 7 {
			t.Fatalf("Acquire = %+v, %v; want token 7", g, err)
		}
		if len(waits) != 3 || waits[0] != 3000 || waits[1] > 1000 || waits[1] < 900 || waits[2] != 0 {
			t.Errorf("the attempts had waits of %v ms, want 3000, almost 1000, and 0", waits)
		}
		request.WaitMillis = 600_001
		if _, err := cl.Acquire(t.Context(), request); err != nil || waits[3] != 600_001 {
			t.Errorf("a wait above the limit was sent as %v ms (error %v), want 600001", waits[3], err)
		}
	})
}

// If the server at which a request waits stops responding, the client moves to the new leader.
func TestAPI_Acquire_Wait_LeavesASilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := newCluster(t)
		a, err := cl.Acquire(t.Context(), wire.AcquireRequest{Name: "l", Holder: "a", TTLMillis: 600_000})
		if err != nil {
			t.Fatal(err)
		}
		leader := c.Leader().ID()
		begun := time.Now()
		var b sync.WaitGroup
		b.Go(func() {
			g, err := cl.Acquire(t.Context(), wire.AcquireRequest{Name: "l", Holder: "b", TTLMillis: 60_000, WaitMillis: 600_000})
			if err != nil || g.Holder != "b" {
				t.Errorf("the waiter got %+v, %v; want a grant for b", g, err)
			}
		})
		time.Sleep(time.Second)
		c.Isolate(leader) // with the next line, nothing that the old leader sends arrives
		c.Net.Cut(clustertest.AddressOf(leader), "client:1")
		n := c.Leader(slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(id string) bool { return id == leader })...)
		time.Sleep(time.Second)
		if _, err := n.Release(t.Context(), lease.Release{Name: "l", Holder: "a", Token: a.Token}); err != nil {
			t.Fatal(err)
		}
		b.Wait()
		if took := time.Since(begun); took > 12*time.Second {
			t.Errorf("the waiter was granted the lease after %v, want at most 12s", took)
		}
	})
}
