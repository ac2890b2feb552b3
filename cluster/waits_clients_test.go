package cluster_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// checkNeverHeld fails the test if a node knows of a live or ended grant to the holder.
func checkNeverHeld(t *testing.T, n *cluster.Node, holder string) {
	t.Helper()
	n.Machine().View(func(table *lease.Table) {
		for e := range table.Ended() {
			if e.Holder == holder {
				t.Errorf("%s held %s under token %d", holder, e.Name, e.Token)
			}
		}
		for l := range table.Ascend("") {
			if l.State() == lease.Held && l.Grant.Holder == holder {
				t.Errorf("%s holds %s", holder, l.Name)
			}
		}
	})
}

// A client that disconnects is removed from the queue, and the lease goes to the next waiter.
func TestNode_Wait_ClientGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		a := mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		b := wait(n, waitFor("l", "b", time.Hour, time.Minute))
		d := wait(n, waitFor("l", "d", time.Hour, time.Minute))
		b.disconnect()
		time.Sleep(20 * time.Millisecond)
		if q := queueOf(n, "l"); !slices.Equal(q, []string{"d"}) {
			t.Fatalf("the queue is %v, want d alone", q)
		}
		mustRelease(t, n, "l", a)
		d.granted(t)
		checkNeverHeld(t, n, "b")
	})
}

// A client that disconnects around the time of its grant either leaves the queue before the grant,
// or keeps the grant. A disconnect never ends a grant.
func TestNode_Wait_Disconnect_NeverEndsAGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		c.DelayAll(time.Millisecond)
		abandoned, keptUnseen := 0, 0
		for i := range 40 {
			name := fmt.Sprint("l/", i)
			a := mustAcquire(t, n, acquire(name, "a", "r", time.Hour))
			b := wait(n, waitFor(name, "b", time.Hour, time.Minute))
			time.AfterFunc(time.Duration(i)*200*time.Microsecond, b.disconnect)
			time.Sleep(3 * time.Millisecond)
			mustRelease(t, n, name, a)
			<-b.done
			time.Sleep(20 * time.Millisecond)
			view, _, err := n.Lease(ctx, name, cluster.Linearizable)
			switch {
			case err != nil || view.Last.Token != a.Token:
				t.Fatalf("round %d: the last grant to end is %+v (%v), want token %d", i, view.Last, err, a.Token)
			case view.Lease == nil:
				abandoned++
			case b.err != nil:
				keptUnseen++
			}
		}
		if abandoned == 0 || keptUnseen == 0 {
			t.Errorf("%d requests were abandoned and %d granted without a response; the race did not happen", abandoned, keptUnseen)
		}
	})
}

// If two connections wait with the same request, the request stays in the queue for the longer of
// their wait times, and both connections receive the same grant.
func TestNode_Wait_TwoConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		a := mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		shortWait, longWait := waitFor("l", "b", time.Hour, time.Second), waitFor("l", "b", time.Hour, 5*time.Second)
		one, two := wait(n, shortWait), wait(n, longWait)
		if q := queueOf(n, "l"); len(q) != 1 {
			t.Fatalf("the queue is %v, want b once", q)
		}
		time.Sleep(2 * time.Second)
		two.waits(t)
		mustRelease(t, n, "l", a)
		if x, y := one.granted(t), two.granted(t); x.Token != y.Token {
			t.Errorf("the two connections received the tokens %d and %d, want the same token", x.Token, y.Token)
		}
	})
}

// A client retries a queued request without a wait time. If another connection is still waiting with
// that request, the retry is refused and the request stays in the queue. Otherwise the retry removes
// the request from the queue.
func TestNode_Wait_RetryWithoutWaitTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		request := waitFor("l", "b", time.Hour, time.Minute)
		b := wait(n, request)
		request.Wait = 0
		if _, err := n.Acquire(ctx, request); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("while another connection waits, the retry returned %v, want ErrHeld", err)
		}
		b.waits(t)

		// After a change of leader, the request is still queued but has no connection.
		n = transfer(t, c, others(c, n.ID())[0])
		<-b.done
		if q := queueOf(n, "l"); !slices.Equal(q, []string{"b"}) {
			t.Fatalf("after the transfer the queue is %v, want [b]", q)
		}
		if _, err := n.Acquire(ctx, request); !errors.Is(err, cluster.ErrWaitTimeout) && !errors.Is(err, lease.ErrHeld) {
			t.Errorf("with no other connection, the retry returned %v, want ErrWaitTimeout or ErrHeld", err)
		}
		time.Sleep(20 * time.Millisecond)
		if q := queueOf(n, "l"); len(q) != 0 {
			t.Errorf("the queue is %v, want it empty", q)
		}
	})
}

// When the connection with the longer wait time closes, the request times out after the wait time of
// the remaining connection.
func TestNode_Wait_LongerWaitingConnectionLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		begun := time.Now()
		longWait := wait(n, waitFor("l", "b", time.Hour, time.Minute))
		shortWait := wait(n, waitFor("l", "b", time.Hour, 2*time.Second))
		time.Sleep(time.Second)
		longWait.disconnect()
		shortWait.refused(t, cluster.ErrWaitTimeout)
		if took := time.Since(begun); took > 2200*time.Millisecond {
			t.Errorf("the request timed out after %v, want 2s", took)
		}
	})
}

// A client disconnects, and retries the same request while the leader is still removing it from the
// queue. The retry waits in the queue, and gets the lease exactly once.
func TestNode_Wait_RetryDuringRemovalFromQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		c.DelayAll(2 * time.Millisecond)
		for i := range 200 {
			name := fmt.Sprint("l/", i)
			a := mustAcquire(t, n, acquire(name, "a", "r", time.Hour))
			request := waitFor(name, "b", time.Hour, time.Minute)
			one := wait(n, request)
			one.disconnect()
			time.Sleep(rand.N(10 * time.Millisecond))
			two := wait(n, request)
			two.waits(t)
			if rand.N(2) == 0 {
				time.Sleep(10 * time.Millisecond)
			}
			mustRelease(t, n, name, a)
			time.Sleep(10 * time.Millisecond)
			g := two.granted(t)
			mustRelease(t, n, name, g)
			if h := holderOf(n, name); h != "" {
				t.Fatalf("round %d: after the release the lease is held by %q, want it to be free", i, h)
			}
		}
	})
}
