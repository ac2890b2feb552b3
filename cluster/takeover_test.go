package cluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/cluster/expiry"
)

// A grant that a waiter has received lasts for its whole TTL without further requests, even if the
// leader that made it crashes, stops or transfers its leadership.
func TestCluster_Wait_GrantOutlivesItsLeader(t *testing.T) {
	delays := []time.Duration{30 * time.Second, 0}
	if testing.Short() {
		delays = delays[:1]
	}
	for _, how := range []string{"crash", "stop", "transfer"} {
		for _, lockDelay := range delays {
			t.Run(fmt.Sprint(how, " with a lock delay of ", lockDelay), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := clustertest.New(t, 3, clustertest.Options{})
					old := c.Leader()
					a := mustAcquire(t, old, acquire("l", "a", "r", time.Hour))
					request := waitFor("l", "b", time.Hour, time.Minute)
					request.LockDelay = lockDelay
					b := wait(old, request)
					next := wait(old, waitFor("l", "next", time.Hour, 10*time.Minute))
					time.Sleep(time.Second)
					mustRelease(t, old, "l", a)
					g := b.granted(t)
					rest := others(c, old.ID())
					switch how {
					case "crash":
						c.Crash(old.ID())
					case "stop":
						c.Stop(old.ID())
					case "transfer":
						transfer(t, c, rest[0])
					}
					n := c.Leader(rest...)
					next = wait(n, next.Acquire)
					time.Sleep(2 * expiry.WaitGrace) // longer than a new leader waits for clients to reconnect
					mustHold(t, n, "l", g.Token)
					next.waits(t)
					next.disconnect()
				})
			})
		}
	}
}

// A grant that a waiter has received also survives a later restart of all nodes, which replay the
// grant from their logs.
func TestCluster_Wait_GrantOutlivesARestart(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.Prepare(t, size, clustertest.Options{})
				for i := range size {
					id := fmt.Sprint("n", i+1)
					c.Disk(id).Before = func(clustertest.Write) error { time.Sleep(time.Millisecond); return nil }
					c.Start(id)
				}
				n := c.Leader()
				a := mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
				b := wait(n, waitFor("l", "b", time.Hour, time.Minute))
				mustRelease(t, n, "l", a)
				time.Sleep(20 * time.Millisecond)
				g := b.granted(t)
				time.Sleep(30 * time.Second)
				ids := c.Running()
				for _, id := range ids {
					c.Stop(id)
				}
				for _, id := range ids {
					c.Start(id)
				}
				n = c.Leader()
				time.Sleep(2 * expiry.WaitGrace) // longer than a new leader waits for clients to reconnect
				mustHold(t, n, "l", g.Token)
			})
		})
	}
}

// mustHold fails the test unless the lease is held with the given token.
func mustHold(t *testing.T, n *cluster.Node, name string, want uint64) {
	t.Helper()
	if got := token(n, name); got != want {
		view, _, err := n.Lease(ctx, name, cluster.Linearizable)
		t.Errorf("%s is held with token %d, want %d; a read returns the lease %+v, the last ended grant %+v and the error %v", name, got, want, view.Lease, view.Last, err)
	}
}
