package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/client/clienttest"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// These tests use each feature of package client with the server. A test in
// client/internal/integration compares the individual responses with the responses of a real node.

func TestLease_IsRenewedChangedAndReleased(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		l := acquire(t, s.Client("a"), "x", client.AcquireOptions{Value: "v1"})
		time.Sleep(time.Hour)
		_, err := s.Client("").Acquire(t.Context(), "x", client.AcquireOptions{})
		if held, ok := errors.AsType[*client.Error](err); !ok || !errors.Is(err, client.ErrHeld) || held.Lease.Value != "v1" {
			t.Errorf("got %v, want ErrHeld with the value", err)
		}
		_, err = l.Write(t.Context(), "result", "done")
		if err := errors.Join(err, l.SetValue(t.Context(), "v2"), l.Refresh(t.Context(), time.Minute)); err != nil {
			t.Fatal(err)
		}
		if got := read(t, s, "x"); got.Token != l.Token() || got.Value != "v2" || got.TTLMillis != 60_000 {
			t.Errorf("the server has %+v, want the lease's token, the value v2 and a TTL of 1m", got)
		}
		if err := l.Release(); err != nil || read(t, s, "x").Last.How != wire.HowReleased {
			t.Errorf("the server has not recorded a release; Release returned %v", err)
		}
	})
}

func TestLease_ExpiresAfterItsTTLWhenDropped(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		acquire(t, s.Client("a"), "x", client.AcquireOptions{}).Drop()
		dropped := time.Now()
		acquire(t, s.Client("b"), "x", client.AcquireOptions{Wait: time.Minute})
		if waited := time.Since(dropped); waited != ttl {
			t.Errorf("granted after %v, want %v", waited, ttl)
		}
	})
}

func TestAcquire_KeepsItsPositionBeyondTheLongestWait(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		l := acquire(t, s.Client("a"), "x", client.AcquireOptions{})
		first := queue(t, s.Client("first"), "x")
		time.Sleep(lease.MaxWait / 2)
		second := queue(t, s.Client("second"), "x")
		before := *read(t, s, "x").Queue
		time.Sleep(3 * lease.MaxWait)
		if after := *read(t, s, "x").Queue; !slices.Equal(before, after) {
			t.Errorf("the queue changed from %v to %v", before, after)
		}
		_ = l.Release()
		_ = receive(t, first).Release()
		receive(t, second)
	})
}

func TestAcquire_LeavesTheQueueOnTimeoutAndCancellation(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		acquire(t, s.Client("a"), "x", client.AcquireOptions{})
		b := s.Client("b")
		if _, err := b.Acquire(t.Context(), "x", client.AcquireOptions{Wait: time.Minute}); !errors.Is(err, client.ErrWaitTimeout) {
			t.Errorf("got %v, want ErrWaitTimeout", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := b.Acquire(ctx, "x", client.AcquireOptions{Wait: client.Forever}); !errors.Is(err, client.ErrNotAcquired) {
			t.Errorf("got %v, want ErrNotAcquired", err)
		}
		if got := read(t, s, "x").Waiters; got != 0 {
			t.Errorf("%d requests still wait, want 0", got)
		}
	})
}

func TestClient_KeepsAndReclaimsAfterARestart(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		first := acquire(t, s.Client("a"), "x", client.AcquireOptions{})
		first.Drop()
		kept, err := s.Client("a").Keep(t.Context(), "x", first.Token())
		if time.Sleep(3 * ttl); err != nil || kept.State() != client.Held {
			t.Fatalf("the kept lease is %v: %v", kept.State(), err)
		}
		acquire(t, s.Client("a"), "x", client.AcquireOptions{Reclaim: true})
		if lost := awaitLoss(t, kept); lost.How != wire.HowReclaimed {
			t.Errorf("the kept lease ended as %q (%v), want reclaimed", lost.How, lost)
		}
	})
}

// pathRecorder records the paths of the requests that pass through it.
type pathRecorder struct {
	next  http.RoundTripper
	paths sync.Map
}

func (p *pathRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	p.paths.Store(r.URL.Path, true)
	time.Sleep(time.Millisecond) // the client batches the calls that arrive in the meantime
	return p.next.RoundTrip(r)
}

func TestClient_HoldsManyLeasesWithSharedRequests(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		config := s.Config("a")
		recorder := &pathRecorder{next: config.HTTPClient.Transport}
		config.HTTPClient.Transport = recorder
		config.OnError = func(err error) { t.Error(err) }
		c, err := client.New(config)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		var names []string
		for i := range 300 {
			names = append(names, fmt.Sprintf("shards/%04d", i))
		}
		all, err := c.AcquireAll(t.Context(), names, client.AcquireOptions{})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * ttl)
		var listed []string
		for l, err := range c.List(t.Context(), "shards/") {
			if err != nil {
				t.Fatal(err)
			}
			listed = append(listed, l.Name)
		}
		if err := all.Release(); err != nil || !slices.Equal(listed, names) {
			t.Errorf("listed %d of %d leases; release: %v", len(listed), len(names), err)
		}
		for _, path := range []string{"/v1/batch", "/v1/renew-many"} {
			if _, used := recorder.paths.Load(path); !used {
				t.Errorf("the client did not use %s", path)
			}
		}
	})
}

func TestElect_ChangesLeadersAndObserveFollows(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		observed := make(chan string, 10)
		observer := s.Client("observer")
		go func() {
			for h, err := range observer.Observe(t.Context(), "leader") {
				if err == nil && !h.Vacant() {
					observed <- h.Holder
				}
			}
		}()
		leading := make(chan string, 10)
		for _, name := range []string{"a", "b"} {
			go s.Client(name).Elect(t.Context(), "leader", client.ElectOptions{}, func(ctx context.Context, l *client.Lease) error {
				leading <- l.Holder()
				<-ctx.Done()
				return nil
			})
			synctest.Wait()
		}
		expect := func(want string) {
			t.Helper()
			if leader, seen := receive(t, leading), receive(t, observed); leader != want || seen != want {
				t.Errorf("%s leads and %s is observed, want %s", leader, seen, want)
			}
		}
		expect("a")
		s.Revoke("leader", "test")
		expect("b")
		s.Silence("b")
		expect("a")
	})
}

func TestWatch_StaysConnectedWhileIdle(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		c := s.Client("a")
		time.AfterFunc(time.Hour, func() { _, _ = c.Acquire(t.Context(), "x", client.AcquireOptions{}) })
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		var first wire.Event
		for ev, err := range c.Watch(ctx, client.WatchOptions{Name: "x", Moved: func(_ string, why error) { t.Error(why) }}) {
			if first = ev; err != nil {
				t.Error(err)
			}
			break
		}
		if first.Kind != wire.KindGranted || first.Holder != "a" {
			t.Errorf("the first event is %+v, want a grant to a", first)
		}
	})
}

func TestWatch_ReportsEventsThatASlowReaderHasMissed(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		config := s.Config("reader")
		resp, err := config.HTTPClient.Get(config.Servers[0] + "/v1/events")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		defer time.AfterFunc(time.Minute, func() { resp.Body.Close() }).Stop()
		api, many := s.Client("a").API(), wire.RenewManyRequest{Holder: "a"}
		for i := range 500 {
			many.Renewals = append(many.Renewals, wire.Renewal{Name: fmt.Sprint(i), Token: 1})
		}
		for range 21 { // each refused renewal is an event
			if _, err := api.RenewMany(t.Context(), many); err != nil {
				t.Fatal(err)
			}
		}
		if text, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(text), "event: compacted") {
			t.Errorf("the stream contains %.500s (error %v), want a compacted event", text, err)
		}
	})
}

func TestAPI_AdministrationGetsAClearError(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		ctx, api, server := t.Context(), s.Client("a").API(), s.Config("a").Servers[0]
		if status, err := api.Status(ctx, server); err != nil || status.Role != "leader" {
			t.Errorf("Status = %+v, %v; want a leader", status, err)
		}
		begun := time.Now()
		for route, err := range map[string]error{
			"GET /v1/cluster":      errorOf(api.Members(ctx)),
			"POST /v1/remove-node": errorOf(api.RemoveNode(ctx, "n1")),
			"POST /v1/transfer":    errorOf(api.Transfer(ctx, "")),
			"GET /v1/snapshot":     errorOf(api.Snapshot(ctx, client.Linearizable)),
			"GET /v1/log":          errorOf(api.Log(ctx, server, 1, 1)),
			"DELETE /v1/faults/f1": errorOf(api.HealFault(ctx, server, "f1")),
		} {
			if err == nil || !strings.Contains(err.Error(), "not_found: clienttest does not serve "+route) {
				t.Errorf("%s returned %v, want an error that names the unsupported route", route, err)
			}
		}
		if waited := time.Since(begun); waited > time.Second {
			t.Errorf("the client retried for %v", waited)
		}
	})
}

func errorOf[T any](_ T, err error) error { return err }

func TestConfig_WithAnotherClusterIDIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		config := s.Config("a")
		config.ClusterID = "production"
		c, err := client.New(config)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Hour}); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
		if got := read(t, s, "x"); got.State != wire.StateFree {
			t.Errorf("the server has %+v, want a free lease", got)
		}
	})
}

// The program under test may add its API key to the configuration.
func TestConfig_AcceptsAKey(t *testing.T) {
	cfg := clienttest.NewServer(t).Config("alice")
	cfg.Key = "secret"
	if err := cfg.Validate(); err != nil {
		t.Errorf("the configuration with a key is invalid: %v", err)
	}
}
