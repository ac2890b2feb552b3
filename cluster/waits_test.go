package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// waiting is an acquire that blocks on a node in its own goroutine, as it would in an HTTP handler.
type waiting struct {
	lease.Acquire
	disconnect context.CancelFunc // simulates that the client closes its connection
	done       chan struct{}
	out        cluster.Outcome
	err        error
}

// wait starts an acquire, and returns after the request has had time to enter the queue.
func wait(n *cluster.Node, c lease.Acquire) *waiting {
	w := startWaiting(n, c)
	synctest.Wait()
	time.Sleep(10 * time.Millisecond)
	return w
}

// startWaiting starts an acquire and returns immediately.
func startWaiting(n *cluster.Node, c lease.Acquire) *waiting {
	w := &waiting{Acquire: c, done: make(chan struct{})}
	var ctx context.Context
	ctx, w.disconnect = context.WithCancel(context.Background())
	go func() {
		defer close(w.done)
		w.out, w.err = n.Acquire(ctx, c)
	}()
	return w
}

// granted fails the test unless the acquire has already succeeded, and returns the grant.
func (w *waiting) granted(t *testing.T) *lease.Grant {
	t.Helper()
	synctest.Wait()
	select {
	case <-w.done:
	default:
		t.Fatalf("%s is still waiting for %s, want a grant", w.Holder, w.Name)
	}
	if w.err != nil {
		t.Fatalf("the acquire by %s of %s returned %v, want a grant", w.Holder, w.Name, w.err)
	}
	g := w.out.Result.Lease.Grant
	if g.Holder != w.Holder || g.RequestID != w.RequestID {
		t.Fatalf("%s received the grant of %s (request %s)", w.Holder, g.Holder, g.RequestID)
	}
	return g
}

// waits fails the test if the acquire has returned.
func (w *waiting) waits(t *testing.T) {
	t.Helper()
	synctest.Wait()
	select {
	case <-w.done:
		t.Fatalf("the acquire by %s of %s returned %v, %v; want it to be still waiting", w.Holder, w.Name, w.out.Result.Lease, w.err)
	default:
	}
}

// refused waits until the acquire returns, and fails the test unless it was refused with the given
// error.
func (w *waiting) refused(t *testing.T, want error) *cluster.Refusal {
	t.Helper()
	<-w.done
	var refusal *cluster.Refusal
	if !errors.As(w.err, &refusal) || !errors.Is(w.err, want) {
		t.Fatalf("the acquire by %s of %s returned %v, want %v", w.Holder, w.Name, w.err, want)
	}
	return refusal
}

// waitFor returns an acquire command with a wait time. Its request ID depends only on the holder.
func waitFor(name, holder string, ttl, wait time.Duration) lease.Acquire {
	return lease.Acquire{Name: name, Holder: holder, RequestID: "q-" + holder, TTL: ttl, Wait: wait}
}

// queueOf returns the holder names of a lease's waiters, from a node's local state.
func queueOf(n *cluster.Node, name string) (holders []string) {
	n.Machine().View(func(t *lease.Table) {
		for w := range t.WaitersOf(name) {
			holders = append(holders, w.Holder)
		}
	})
	return holders
}

func holderOf(n *cluster.Node, name string) (holder string) {
	n.Machine().View(func(t *lease.Table) {
		if l := t.Get(name); l.State() == lease.Held {
			holder = l.Grant.Holder
		}
	})
	return holder
}

// Waiters get the lease in the order in which they joined the queue. The entry that releases one
// grant also makes the next grant.
func TestNode_Wait_FirstComeFirstServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		g := mustAcquire(t, n, acquire("l", "first", "r", time.Hour))
		var queue []*waiting
		for i := range 100 {
			queue = append(queue, wait(n, waitFor("l", fmt.Sprint("w", i), time.Hour, 10*time.Minute)))
		}
		before := n.Status().AppliedIndex
		for i, w := range queue {
			w.waits(t)
			mustRelease(t, n, "l", g)
			g = w.granted(t)
			if want := before + uint64(i) + 1; g.Token != want {
				t.Fatalf("hand-over %d made token %d, want %d: one entry each", i, g.Token, want)
			}
		}
		if left := queueOf(n, "l"); len(left) != 0 {
			t.Errorf("still in the queue: %v", left)
		}
	})
}

// When the holder's TTL expires, the first waiter gets the lease with its own full TTL.
func TestNode_Wait_ExpiryHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		mustAcquire(t, n, acquire("l", "a", "r", 5*time.Second))
		begun := time.Now()
		b := wait(n, waitFor("l", "b", 3*time.Second, 20*time.Second))
		<-b.done
		b.granted(t)
		if after := time.Since(begun); after < 5*time.Second || after > 5*time.Second+60*time.Millisecond {
			t.Errorf("granted after %v, want 5s", after)
		}
		if left := b.out.Remaining; left < 2990*time.Millisecond || left > 3*time.Second {
			t.Errorf("the waiter's grant has %v left, want its full TTL of 3s", left)
		}
		time.Sleep(3*time.Second + 60*time.Millisecond)
		if h := holderOf(n, "l"); h != "" {
			t.Errorf("%s holds the lease without renewing it", h)
		}
	})
}

// A waiter whose wait time has passed is refused and removed from the queue. It does not get the
// lease later.
func TestNode_Wait_Timeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		a := mustAcquire(t, n, acquire("l", "a", "r", 30*time.Second))
		begun := time.Now()
		b := wait(n, waitFor("l", "b", time.Second, 2*time.Second))
		refusal := b.refused(t, cluster.ErrWaitTimeout)
		if after := time.Since(begun); after < 2*time.Second || after > 2*time.Second+60*time.Millisecond {
			t.Errorf("refused after %v, want 2s", after)
		}
		if g := refusal.Result.Lease.Grant; g.Holder != "a" || refusal.RetryAfter < 27*time.Second {
			t.Errorf("the refusal shows the grant %v and RetryAfter %v, want the grant of a and its remaining time", g, refusal.RetryAfter)
		}
		if q := queueOf(n, "l"); len(q) != 0 {
			t.Errorf("still queued: %v", q)
		}
		mustRelease(t, n, "l", a)
		time.Sleep(time.Minute)
		checkNeverHeld(t, n, "b")
	})
}

// A full queue refuses new waiters, but accepts a retry of a request that is already queued.
func TestNode_Wait_TooManyWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.MaxWaiters = 2 }})
		n := c.Leader()
		mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		b, d := wait(n, waitFor("l", "b", time.Hour, time.Minute)), wait(n, waitFor("l", "d", time.Hour, time.Minute))
		_, err := n.Acquire(ctx, waitFor("l", "e", time.Hour, time.Minute))
		var limit *cluster.LimitError
		if !errors.As(err, &limit) || limit.Code != "too_many_waiters" {
			t.Errorf("the third waiter got %v, want too_many_waiters", err)
		}
		again := wait(n, d.Acquire)
		again.waits(t)
		for _, w := range []*waiting{b, d, again} {
			w.disconnect()
			<-w.done
		}
	})
}

// A full queue does not affect requests that will not join it: a retry of a request whose grant has
// ended, and a holder's reclaim of its own lease.
func TestNode_Wait_FullQueue_DoesNotAffectRequestsThatNeedNoPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.MaxWaiters = 1 }})
		n := c.Leader()
		mustRelease(t, n, "l", mustAcquire(t, n, acquire("l", "a", "over", time.Hour)))
		mustAcquire(t, n, acquire("l", "a", "1", time.Hour))
		b := wait(n, waitFor("l", "b", time.Hour, time.Minute))
		ended := waitFor("l", "a", time.Hour, 10*time.Second)
		ended.RequestID = "over"
		if _, err := n.Acquire(ctx, ended); !errors.Is(err, lease.ErrRequestEnded) {
			t.Errorf("a retry of an ended request returned %v, want ErrRequestEnded", err)
		}
		again := waitFor("l", "a", time.Hour, 10*time.Second)
		again.Reclaim = true
		if _, err := n.Acquire(ctx, again); err != nil {
			t.Errorf("the holder's reclaim with a wait time returned %v, want a grant", err)
		}
		b.waits(t)
		b.disconnect()
	})
}

// A leader that steps down without a successor still responds to its waiting clients.
func TestNode_Wait_StopsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		n := c.Leader()
		mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		b := wait(n, waitFor("l", "b", time.Hour, time.Minute))
		if err := n.StepDown(ctx); err != nil {
			t.Fatal(err)
		}
		<-b.done
		if !isUnavailable(b.err, cluster.Transferring) {
			t.Errorf("the waiting acquire returned %v, want Unavailable with the reason transferring", b.err)
		}
	})
}

// Thirty clients compete for one lease while the leader crashes every few seconds. Every client
// eventually gets the lease in each of its rounds.
func TestCluster_Wait_Storm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		c.Leader()
		const clients, rounds = 30, 5
		var all sync.WaitGroup
		served := make([]atomic.Int64, clients)
		stop := make(chan struct{})
		for i := range clients {
			all.Go(func() {
				for r := range rounds {
					request := waitFor("l", fmt.Sprint("w", i), 2*time.Second, 5*time.Minute)
					request.RequestID = fmt.Sprint(i, "-", r)
					g := acquireUntilGranted(t, c, request)
					if g == nil {
						return
					}
					time.Sleep(rand.N(100 * time.Millisecond))
					release(c, "l", g)
					served[i].Add(1)
				}
			})
		}
		all.Go(func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(5 * time.Second):
				}
				id := c.Leader().ID()
				c.Crash(id)
				time.Sleep(2 * time.Second)
				c.Start(id)
			}
		})
		go func() {
			for range 3600 {
				time.Sleep(100 * time.Millisecond)
				done := 0
				for i := range served {
					done += int(served[i].Load())
				}
				if done == clients*rounds {
					break
				}
			}
			close(stop)
		}()
		all.Wait()
		for i := range served {
			if s := served[i].Load(); s != rounds {
				t.Errorf("client %d was served %d times, want %d", i, s, rounds)
			}
		}
	})
}

// acquireUntilGranted retries an acquire at the current leader until it is granted.
func acquireUntilGranted(t *testing.T, c *clustertest.Cluster, request lease.Acquire) *lease.Grant {
	deadline := time.Now().Add(6 * time.Minute)
	for time.Now().Before(deadline) {
		for _, id := range []string{"n1", "n2", "n3"} {
			n := c.Node(id)
			if n == nil || n.Status().Role != cluster.Leader {
				continue
			}
			out, err := n.Acquire(ctx, request)
			switch {
			case err == nil:
				return out.Result.Lease.Grant
			case errors.Is(err, lease.ErrRequestEnded):
				// The response was lost in a crash and the grant has expired, so use a new request
				// ID.
				request.RequestID += "+"
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Errorf("%s did not get the lease within six minutes", request.Holder)
	return nil
}

// release retries a release on all nodes until it succeeds or the state machine refuses it.
func release(c *clustertest.Cluster, name string, g *lease.Grant) {
	for range 500 {
		for _, id := range []string{"n1", "n2", "n3"} {
			n := c.Node(id)
			if n == nil {
				continue
			}
			_, err := n.Release(ctx, lease.Release{Name: name, Holder: g.Holder, Token: g.Token})
			var refusal *cluster.Refusal
			if err == nil || errors.As(err, &refusal) {
				return
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
}
