package integration

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
)

// An acquire may be cancelled at any moment. If it returns no error, the caller holds the lease.
// Otherwise the server has neither a grant nor a waiter for the caller one second later.
func TestClient_Acquire_CancelledAtAnyMoment(t *testing.T) {
	workers, rounds, enough := 10, 50, 20
	if testing.Short() {
		rounds, enough = 15, 5
	}
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		// With these delays, an acquire takes a few milliseconds, so it can be cancelled at every
		// stage.
		c.DelayAll(time.Millisecond)
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Net.Delay("a:1", id+":8000", 2*time.Millisecond)
			c.Net.Delay(id+":8000", "a:1", 2*time.Millisecond)
		}
		s := &canceller{api: api, client: holder(t, c, "a"), other: holder(t, c, "b"), got: make(map[string]int)}
		var all sync.WaitGroup
		for i := range workers {
			all.Go(func() {
				random := rand.New(rand.NewPCG(1, uint64(i)))
				for round := range rounds {
					s.round(t, fmt.Sprintf("jobs/%d/%d", i, round), round%2 == 0, random)
				}
			})
		}
		all.Wait()
		if s.got["held"] < enough || s.got["released"] < enough || s.got["never held"] < enough {
			t.Errorf("inconclusive: the outcomes are %v, want at least %d of each", s.got, enough)
		}
		t.Log(s.got)
	})
}

// canceller cancels acquires at random moments and counts the outcomes.
type canceller struct {
	api           *client.API
	client, other *client.Client

	mu  sync.Mutex // guards got
	got map[string]int
}

// round starts an acquire, cancels it at a random moment, and checks the server's state a second later.
// If contended is set, another client holds the lease at first and releases it soon.
func (s *canceller) round(t *testing.T, name string, contended bool, random *rand.Rand) {
	t.Helper()
	o := client.AcquireOptions{TTL: time.Minute}
	if contended {
		o.Wait = time.Minute
		blocker, err := s.other.Acquire(t.Context(), name, client.AcquireOptions{TTL: time.Minute})
		if err != nil {
			t.Error(err)
			return
		}
		time.AfterFunc(time.Duration(random.IntN(60_000))*time.Microsecond, func() { _ = blocker.Release() })
	}
	ctx, cancel := context.WithTimeoutCause(t.Context(), time.Duration(random.IntN(25_000))*time.Microsecond, errStopped)
	l, err := s.client.Acquire(ctx, name, o)
	cancel()
	if err != nil && !errors.Is(err, errStopped) {
		t.Errorf("acquiring %s returned %v, want a lease or the cause of the cancellation", name, err)
	}
	time.Sleep(time.Second)
	seen, e := s.api.Lease(t.Context(), name, client.Linearizable)
	outcome := "never held"
	switch {
	case e != nil:
		t.Error(e)
	case err == nil && (seen.Holder != "a" || seen.Token != l.Token()):
		t.Errorf("%s: Acquire succeeded, but the server has %+v", name, seen)
	case err != nil && (seen.Holder == "a" || seen.Waiters != 0):
		t.Errorf("%s: Acquire returned %v, but the server has %+v", name, err, seen)
	case err == nil:
		outcome = "held"
		if err := l.Release(); err != nil {
			t.Error(err)
		}
	case seen.Last != nil && seen.Last.Holder == "a":
		outcome = "released"
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.got[outcome]++
}

var errStopped = errors.New("stopped by the test")
