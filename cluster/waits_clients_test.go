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

// checkNeverHeld fails the test if the log shows a grant to that holder.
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

// A client that closes its connection is out of the queue after a commit, and the
// lease goes to the next.
func TestNode_Wait_ClientGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		a := mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		b := wait(n, waitFor("l", "b", time.Hour, time.Minute))
		d := wait(n, waitFor("l", "d", time.Hour, time.Minute))
		b.hangUp()
		time.Sleep(20 * time.Millisecond)
		if q := queueOf(n, "l"); !slices.Equal(q, []string{"d"}) {
			t.Fatalf("the queue is %v, want d alone", q)
		}
		mustRelease(t, n, "l", a)
		d.granted(t)
		checkNeverHeld(t, n, "b")
	})
}

// A client that disconnects around the time of its grant loses its position or keeps the grant.
// No grant ends.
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
			time.AfterFunc(time.Duration(i)*200*time.Microsecond, b.hangUp)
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

// Two connections of one queued request are both answered, and it waits for as
// long as the more patient of them.
func TestNode_Wait_TwoConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		a := mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		hasty, patient := waitFor("l", "b", time.Hour, time.Second), waitFor("l", "b", time.Hour, 5*time.Second)
		one, two := wait(n, hasty), wait(n, patient)
		if q := queueOf(n, "l"); len(q) != 1 {
			t.Fatalf("the queue is %v, want b once", q)
		}
		time.Sleep(2 * time.Second)
		two.waits(t)
		mustRelease(t, n, "l", a)
		if x, y := one.granted(t), two.granted(t); x.Token != y.Token {
			t.Errorf("the two got tokens %d and %d", x.Token, y.Token)
		}
	})
}

// An acquire that does not wait says how things stand if the same request waits
// elsewhere, and gives up the place if it does not.
func TestNode_Wait_ThenAskWithoutWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		ask := waitFor("l", "b", time.Hour, time.Minute)
		b := wait(n, ask)
		ask.Wait = 0
		if _, err := n.Acquire(ctx, ask); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("beside the one that waits: got %v, want held", err)
		}
		b.waits(t)

		// Nobody is attached after a change of leader.
		n = transfer(t, c, others(c, n.ID())[0])
		<-b.done
		if q := queueOf(n, "l"); !slices.Equal(q, []string{"b"}) {
			t.Fatalf("after the transfer the queue is %v", q)
		}
		if _, err := n.Acquire(ctx, ask); !errors.Is(err, cluster.ErrWaitTimeout) && !errors.Is(err, lease.ErrHeld) {
			t.Errorf("alone: got %v, want the wait to be over", err)
		}
		time.Sleep(20 * time.Millisecond)
		if q := queueOf(n, "l"); len(q) != 0 {
			t.Errorf("the queue is %v, want it empty", q)
		}
	})
}

// When the more patient connection leaves, the request waits no longer than the
// one that stays.
func TestNode_Wait_PatientConnectionLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		begun := time.Now()
		patient := wait(n, waitFor("l", "b", time.Hour, time.Minute))
		hasty := wait(n, waitFor("l", "b", time.Hour, 2*time.Second))
		time.Sleep(time.Second)
		patient.hangUp()
		hasty.refused(t, cluster.ErrWaitTimeout)
		if took := time.Since(begun); took > 2200*time.Millisecond {
			t.Errorf("answered after %v", took)
		}
	})
}

// A client that hangs up and comes back with the same request starts afresh: it
// has the place that it has then, and is granted once.
func TestNode_Wait_BackWhileBeingAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		c.DelayAll(2 * time.Millisecond)
		for i := range 200 {
			name := fmt.Sprint("l/", i)
			a := mustAcquire(t, n, acquire(name, "a", "r", time.Hour))
			ask := waitFor(name, "b", time.Hour, time.Minute)
			one := wait(n, ask)
			one.hangUp()
			time.Sleep(rand.N(10 * time.Millisecond))
			two := wait(n, ask)
			two.waits(t)
			if rand.N(2) == 0 {
				time.Sleep(10 * time.Millisecond)
			}
			mustRelease(t, n, name, a)
			time.Sleep(10 * time.Millisecond)
			g := two.granted(t)
			mustRelease(t, n, name, g)
			if h := holderOf(n, name); h != "" {
				t.Fatalf("round %d: the lease is held by %q", i, h)
			}
		}
	})
}
