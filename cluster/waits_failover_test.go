package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// Whoever waits on a node that loses leadership is told at once who leads now,
// keeps its place there, and is granted in its turn. Who does not come back
// within the grace is taken out of the queue.
func TestCluster_Wait_LeaderChange(t *testing.T) {
	for _, how := range []string{"crash", "transfer", "stop", "isolate"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{})
				old := c.Leader()
				g := mustAcquire(t, old, acquire("l", "a", "r", time.Hour))
				var queue []*waiting
				for i := range 10 {
					queue = append(queue, wait(old, waitFor("l", fmt.Sprint("w", i), time.Hour, 10*time.Minute)))
				}
				rest := others(c, old.ID())
				lost := time.Now()
				var n *cluster.Node
				switch how {
				case "crash":
					c.Crash(old.ID())
				case "isolate":
					c.Isolate(old.ID())
				case "stop":
					c.Stop(old.ID())
				case "transfer":
					n = transfer(t, c, rest[0])
				}
				if n == nil {
					n = c.Leader(rest...)
				}
				for _, w := range queue {
					<-w.done
					var queued *cluster.Queued
					if how == "crash" || isUnknown(w.err) {
						continue // its client has got no answer at all
					}
					if !errors.As(w.err, &queued) {
						t.Fatalf("%s: got %v, want to be told that its place is kept", w.Holder, w.err)
					}
					if how == "transfer" && !isNotLeader(w.err) { // the others had no time to hear of it
						t.Errorf("%s was not told who leads now: %v", w.Holder, w.err)
					}
				}
				if told := time.Since(lost); told > 4*time.Second {
					t.Errorf("told after %v", told)
				}

				// The odd ones come back, last first, which does not matter.
				back := make(map[int]*waiting)
				for i := 9; i > 0; i -= 2 {
					back[i] = wait(n, queue[i].Acquire)
				}
				time.Sleep(5 * time.Second)
				if q := queueOf(n, "l"); !slices.Equal(q, []string{"w1", "w3", "w5", "w7", "w9"}) {
					t.Fatalf("5 s after the change the queue is %v", q)
				}
				for i := 1; i < 10; i += 2 {
					mustRelease(t, n, "l", g)
					g = back[i].granted(t)
				}
			})
		})
	}
}

// A waiter that is granted after a failover may learn of its grant from a read, and never return
// to the queue. The grant lasts for its TTL, and no longer.
func TestCluster_Wait_GrantFoundByReadingLastsItsTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		old := c.Leader()
		a := mustAcquire(t, old, acquire("l", "a", "r", time.Hour))
		b := wait(old, waitFor("l", "b", time.Minute, time.Minute))
		c.Crash(old.ID())
		n := c.Leader()
		mustRelease(t, n, "l", a)
		time.Sleep(b.TTL - time.Second)
		if h := holderOf(n, "l"); h != "b" {
			t.Fatalf("before the TTL has passed the lease is held by %q, want b", h)
		}
		wait(n, b.Acquire).granted(t)
		time.Sleep(2 * time.Second)
		if h := holderOf(n, "l"); h != "" {
			t.Errorf("after the TTL the lease is held by %q", h)
		}
	})
}

// A node that starts again sees each grant of its log once more. Those that ended long
// ago are nobody's concern: the log stays as it is.
func TestNode_Wait_EndedBeforeTheRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		n := c.Leader()
		g := mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		for i := range 5 {
			next := wait(n, waitFor("l", fmt.Sprint("w", i), 3*time.Second, time.Minute))
			if i%2 == 0 {
				mustRelease(t, n, "l", g)
			} else {
				time.Sleep(4 * time.Second) // it expires
			}
			g = next.granted(t)
		}
		mustRelease(t, n, "l", g)
		c.Stop(n.ID())
		n = c.Start(n.ID())
		c.Leader()
		time.Sleep(10 * time.Second)
		page, err := n.Log(1, 1000)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range page.Entries {
			if e.Kind == "abandon" {
				t.Errorf("entry %d is %+v", e.Index, e.Command)
			}
		}
	})
}
