package integration

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/cluster/clustertest"
	"leasehold/httpapi/wire"
)

// storm makes many concurrent calls through one client, so that most calls are sent in batches.
type storm struct {
	*testing.T
	api    *client.API
	ttl    time.Duration
	tokens sync.Map     // request IDs by token
	calls  atomic.Int64 // number of calls made
	ended  atomic.Int64 // number of calls that ended with their context
}

// Calls are cancelled and time out at random while leaders crash. No call may receive the response to
// another call. One TTL after the last call, no grant and no goroutine of the client may be left.
func TestAPI_SharedRequests_Storm(t *testing.T) {
	calls := 100_000
	if testing.Short() {
		calls = 3_000
	}
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		c.DelayAll(2 * time.Millisecond)
		for _, id := range c.Running() {
			c.Net.Delay("client:1", clustertest.AddressOf(id), 5*time.Millisecond)
			c.Net.Delay(clustertest.AddressOf(id), "client:1", 5*time.Millisecond)
		}
		s := &storm{T: t, api: api, ttl: 10 * time.Second}
		taken, err := api.Acquire(t.Context(), wire.AcquireRequest{Name: "taken", Holder: "other", TTLMillis: time.Hour.Milliseconds()})
		if err != nil {
			t.Fatal(err)
		}
		var callers sync.WaitGroup
		for i := range 200 {
			random := rand.New(rand.NewPCG(1, uint64(i)))
			callers.Go(func() {
				for n := 0; s.calls.Load() < int64(calls); n++ {
					s.cycle(random, fmt.Sprintf("%d-%d", i, n))
				}
			})
		}
		kills := 0
		for ; s.calls.Load() < int64(calls); kills++ {
			time.Sleep(200*time.Millisecond + rand.N(time.Second))
			leader := c.Leader().ID()
			c.Crash(leader)
			time.Sleep(rand.N(2 * time.Second))
			c.Start(leader)
		}
		callers.Wait()
		t.Logf("%d calls were made, %d were cancelled, and %d leaders were killed", s.calls.Load(), s.ended.Load(), kills)
		if kills == 0 || s.ended.Load() == 0 {
			t.Error("inconclusive: no leader was killed, or no call was cancelled")
		}
		c.Leader() // a new leader restarts the TTL of every lease
		time.Sleep(s.ttl + time.Second)
		left, err := api.Leases(t.Context(), client.LeasesQuery{})
		if err != nil || len(left.Leases) != 1 || left.Leases[0].Token != taken.Token {
			t.Errorf("one TTL later, %d leases are held (error %v), want only the lease \"taken\": %+v", len(left.Leases), err, left.Leases)
		}
		stacks := make([]byte, 1<<20)
		for stack := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
			if strings.Contains(stack, "\nleasehold/client.") {
				t.Errorf("a goroutine of the client is still running:\n%s", stack)
			}
		}
	})
}

// cycle first requests a lease that is held. Then it acquires, renews and releases a lease of its own.
func (s *storm) cycle(random *rand.Rand, id string) {
	a := wire.AcquireRequest{Name: "l/" + id, Holder: "h/" + id, RequestID: "r-" + id, Value: id, TTLMillis: s.ttl.Milliseconds()}
	refused := a
	refused.Name, refused.RequestID = "taken", "t-"+id
	if _, err := callOrCancel(s, random, s.api.Acquire, refused); !s.wasCancelled(err) {
		e, _ := errors.AsType[*client.Error](err)
		if !errors.Is(err, client.ErrHeld) || e.RequestID != refused.RequestID || e.Lease == nil || e.Lease.Name != "taken" {
			s.Errorf("%s: acquiring the held lease returned %v (%+v), want ErrHeld for this request", id, err, e)
		}
	}
	g, err := callOrCancel(s, random, s.api.Acquire, a)
	if err != nil {
		if !s.wasCancelled(err) {
			s.Errorf("%s: acquire: %v", id, err)
		}
		if !errors.Is(err, client.ErrUnknown) {
			if l, err := s.api.Lease(s.Context(), a.Name, client.Linearizable); err != nil || l.State != wire.StateFree || l.Last != nil {
				s.Errorf("%s: the acquire reported no effect, but the lease is %+v (error %v)", id, l, err)
			}
		}
		return
	}
	if g.Name != a.Name || g.Holder != a.Holder || g.RequestID != a.RequestID || g.Value != a.Value {
		s.Errorf("%s: got the grant %+v, which belongs to another call", id, g)
	}
	if other, twice := s.tokens.LoadOrStore(g.Token, id); twice {
		s.Errorf("%s and %s have the token %d", id, other, g.Token)
	}
	renewed, err := callOrCancel(s, random, s.api.Renew, wire.RenewRequest{Name: a.Name, Holder: a.Holder, Token: g.Token})
	if err == nil && (renewed.Token != g.Token || renewed.Value != id) || err != nil && !s.wasCancelled(err) {
		s.Errorf("%s: Renew = %+v, %v; want this call's grant or a cancellation", id, renewed, err)
	}
	released, err := callOrCancel(s, random, s.api.Release, wire.ReleaseRequest{Name: a.Name, Holder: a.Holder, Token: g.Token})
	if err == nil && (released.Token != g.Token || released.Name != a.Name) || err != nil && !s.wasCancelled(err) {
		s.Errorf("%s: Release = %+v, %v; want this call's release or a cancellation", id, released, err)
	}
}

// callOrCancel makes a call. In half of the cases, it cancels the call or lets it time out at a random
// moment.
func callOrCancel[Q, A any](s *storm, random *rand.Rand, call func(context.Context, Q) (A, error), request Q) (A, error) {
	s.calls.Add(1)
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	timeout := time.Duration(random.Int64N(int64(60 * time.Millisecond)))
	switch random.IntN(4) {
	case 0:
		defer time.AfterFunc(timeout, cancel).Stop()
	case 1:
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return call(ctx, request)
}

// wasCancelled reports whether a call has ended with its context.
func (s *storm) wasCancelled(err error) bool {
	if !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	s.ended.Add(1)
	return true
}
