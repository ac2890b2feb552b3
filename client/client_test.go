package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A client may be closed at any moment during concurrent acquires. Every caller eventually gets
// ErrClosed, and no lease is held once Close has returned.
func TestClient_Close_DuringAcquires_LeavesNoLeaseHeld(t *testing.T) {
	rounds := 100
	if testing.Short() {
		rounds = 20
	}
	for round := range rounds {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(5, uint64(round)))
			g := newGrants()
			c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
				time.Sleep(time.Duration(rand.IntN(300)) * time.Microsecond)
				return g.RoundTrip(r)
			}}, "a:1")
			var all sync.WaitGroup
			for w := range 8 {
				all.Go(func() {
					for {
						l, err := c.Acquire(context.Background(), fmt.Sprint("x", w), AcquireOptions{})
						if errors.Is(err, ErrClosed) {
							return
						}
						if err != nil {
							t.Error(err)
							return
						}
						_ = l.Release()
					}
				})
			}
			time.Sleep(time.Duration(random.IntN(2000)) * time.Microsecond)
			if err := c.Close(); err != nil {
				t.Error(err)
			}
			g.mu.Lock()
			if len(g.held) != 0 {
				t.Errorf("%d leases are held after Close", len(g.held))
			}
			g.mu.Unlock()
			all.Wait()
		})
	}
}

// After a wait, the client confirms the grant with a renewal. If the client is closed during that
// renewal, Close releases the grant before it returns, because the program may then exit.
func TestClient_Close_ReleasesAGrantThatIsBeingConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			switch r.URL.Path {
			case "/v1/renew":
				return hang(r)
			case "/v1/acquire":
				time.Sleep(2 * time.Second) // the request waits in the queue
			case "/v1/release":
				time.Sleep(50 * time.Millisecond)
			}
			return g.RoundTrip(r)
		}}, "a:1")
		acquired := make(chan error, 1)
		go func() {
			_, err := c.Acquire(t.Context(), "x", AcquireOptions{Wait: time.Minute})
			acquired <- err
		}()
		time.Sleep(2500 * time.Millisecond)
		if g.until("x").IsZero() {
			t.Error("inconclusive: nothing was granted")
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		if !g.until("x").IsZero() {
			t.Error("the lease is held after Close")
		}
		if err := <-acquired; !errors.Is(err, ErrClosed) {
			t.Errorf("Acquire returned %v, want ErrClosed", err)
		}
	})
}

// Close waits at most closeTimeout for a background release that gets no response.
func TestClient_Close_IsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		var releases atomic.Int32 // number of releases in flight
		c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			switch r.URL.Path {
			case "/v1/release":
				releases.Add(1)
				defer releases.Add(-1)
				return hang(r)
			case "/v1/acquire":
				time.Sleep(time.Second)
			}
			return g.RoundTrip(r)
		}}, "a:1")
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		if _, err := c.Acquire(ctx, "x", AcquireOptions{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Acquire returned %v, want DeadlineExceeded", err)
		}
		time.Sleep(time.Second) // the grant arrives in the meantime
		if releases.Load() == 0 {
			t.Fatal("no release is in flight before Close, want the release of the abandoned grant")
		}
		begun := time.Now()
		_ = c.Close()
		if took := time.Since(begun); took > closeTimeout {
			t.Errorf("Close took %v, want %v at most", took, closeTimeout)
		}
		synctest.Wait()
		if n := releases.Load(); n != 0 {
			t.Errorf("%d releases are in flight after Close, want 0", n)
		}
	})
}

// Close also waits for a release that another goroutine has just started.
func TestClient_Close_WaitsForAConcurrentRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 50 {
			g := newGrants()
			c := clientOf(t, map[string]endpoint{"a:1": takes(time.Millisecond, g)}, "a:1")
			l, err := c.Acquire(t.Context(), "x", AcquireOptions{})
			if err != nil {
				t.Fatal(err)
			}
			released, closed := make(chan error, 1), make(chan error, 1)
			c.renewer.mu.Lock() // makes Release and Close reach the renewer at the same time
			go func() { released <- l.Release() }()
			<-l.Done()
			go func() { closed <- c.Close() }()
			for range 100 {
				runtime.Gosched()
			}
			c.renewer.mu.Unlock()
			whenClosed, until := <-closed, g.until("x")
			if err := <-released; err != nil || whenClosed != nil || !until.IsZero() {
				t.Fatalf("Release returned %v, Close returned %v, and the server then held the lease until %v; want no errors and a free lease", err, whenClosed, until)
			}
		}
	})
}

// outage returns a client of one server, which refuses connections while down is set.
func outage(t *testing.T, onError func(error)) (c *Client, g *grants, down *atomic.Bool) {
	t.Helper()
	g, down = newGrants(), new(atomic.Bool)
	c, err := New(Config{Servers: []string{"a:1"}, Holder: "h", OnError: onError, HTTPClient: &http.Client{Transport: network{
		"a:1": func(r *http.Request) (*http.Response, error) {
			if down.Load() {
				return refuse(r)
			}
			return g.RoundTrip(r)
		},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c, g, down
}

func TestConfig_OnError_ReceivesBackgroundErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reports := make(chan error, 1000)
		c, _, down := outage(t, func(err error) { reports <- err })
		mustAcquire(t, c, "x", AcquireOptions{})
		_ = mustAcquire(t, c, "released", AcquireOptions{}).Release()
		time.Sleep(time.Minute)
		if len(reports) > 0 {
			t.Fatalf("OnError received %v although the server is healthy", <-reports)
		}
		down.Store(true)
		troubles := 0
		_, _ = c.Acquire(WithTrouble(within(t, time.Minute), func(error) { troubles++ }), "y", AcquireOptions{Wait: Forever})
		synctest.Wait()
		seen := map[string]int{}
		for len(reports) > 0 {
			err := <-reports
			what, _, _ := strings.Cut(err.Error(), ":")
			seen[what]++
			if !errors.Is(err, ErrUnavailable) {
				t.Errorf("%v does not wrap ErrUnavailable", err)
			}
		}
		if len(seen) != 3 || seen["renew x"] == 0 || seen["lease x is lost, token 1"] != 1 || troubles == 0 || seen["wait for y"] != troubles {
			t.Errorf("OnError received %v, and WithTrouble %d errors; want failed renewals, one loss, and every error of the wait", seen, troubles)
		}
	})
}

func TestConfig_OnError_CannotBlockRenewalsOrClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		c, _, down := outage(t, func(error) { calls.Add(1); <-t.Context().Done() })
		l := mustAcquire(t, c, "x", AcquireOptions{})
		for range 30 {
			down.Store(true)
			time.Sleep(5 * time.Second)
			down.Store(false)
			time.Sleep(5 * time.Second)
		}
		if err := errors.Join(l.Err(), c.Close()); err != nil || calls.Load() != 1 {
			t.Errorf("got %v after %d calls of the hook, want no error and 1 call", err, calls.Load())
		}
	})
}

func TestConfig_OnError_MayCloseTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c *Client
		var down *atomic.Bool
		var closed atomic.Bool
		c, _, down = outage(t, func(error) { _ = c.Close(); closed.Store(true) })
		l := mustAcquire(t, c, "x", AcquireOptions{})
		down.Store(true)
		time.Sleep(time.Minute)
		if !closed.Load() || l.State() != Released {
			t.Errorf("Close has returned: %v, and the lease is %v; want true and released", closed.Load(), l.State())
		}
	})
}

func TestReporter_KeepsTheLatestErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		resume := make(chan struct{})
		r := reporter{hook: func(err error) { <-resume; got = append(got, err.Error()) }}
		for i := range 100 {
			r.report(fmt.Errorf("%d", i))
			synctest.Wait()
		}
		close(resume)
		synctest.Wait()
		if len(got) != 1+maxReports || got[0] != "0" || got[1] != "36" || got[maxReports] != "99" {
			t.Errorf("the hook received %v, want the first error and the last %d", got, maxReports)
		}
	})
}

// Close does not wait for a cancelled renewal, which may be just about to start a leader query.
func TestClient_Close_CancelsASharedRequestThatStartsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		c := l.client(t, Config{Key: "secret"})
		l.put(hang, entry)
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		closed := time.Now()
		c.api.fetchStatus(c.api.sharedContext(), "http://"+entry, queryTimeout)
		if took := time.Since(closed); took > 0 {
			t.Errorf("a request stayed open for %v after Close, want 0", took)
		}
	})
}
