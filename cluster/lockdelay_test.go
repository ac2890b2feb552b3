package cluster_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// After a grant with a lock delay has expired, nobody gets the lease until the delay has passed,
// even across a failover or a restart. Then the first waiter gets the lease.
func TestCluster_LockDelay(t *testing.T) {
	const delay = 3 * time.Second
	request := acquire("l", "a", "r", time.Second)
	request.LockDelay = delay
	for _, meanwhile := range []string{"", "failover", "restart"} {
		t.Run("meanwhile "+meanwhile, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{})
				n := c.Leader()
				mustAcquire(t, n, request)
				b := wait(n, waitFor("l", "b", time.Hour, time.Minute))
				time.Sleep(time.Second + 50*time.Millisecond)
				delayBegan := time.Now()
				_, err := n.Acquire(ctx, acquire("l", "d", "r", time.Second))
				var refusal *cluster.Refusal
				if !errors.As(err, &refusal) || !errors.Is(err, lease.ErrCooling) {
					t.Fatalf("an acquire during the lock delay returned %v, want ErrCooling", err)
				}
				if after := refusal.RetryAfter; after < 2800*time.Millisecond || after > delay {
					t.Errorf("RetryAfter is %v, want the rest of the lock delay of %v", after, delay)
				}
				switch meanwhile {
				case "failover":
					time.Sleep(time.Second)
					c.Crash(n.ID())
					n = c.Leader()
				case "restart":
					for _, id := range c.Running() {
						c.Crash(id)
					}
					for _, id := range []string{"n1", "n2", "n3"} {
						c.Start(id)
					}
					n = c.Leader()
				}
				if meanwhile != "" {
					<-b.done
					b = wait(n, b.Acquire)
				}
				b.waits(t)
				if q := queueOf(n, "l"); !slices.Equal(q, []string{"b"}) {
					t.Fatalf("the queue is %v, want [b]", q)
				}
				<-b.done
				b.granted(t)
				if after := time.Since(delayBegan); after < delay-100*time.Millisecond || after > 2*delay+3*time.Second {
					t.Errorf("the waiter got the lease %v after the lock delay began, want between one and about two delays of %v", after, delay)
				}
			})
		})
	}
}

// The lock delay does not apply after a release: the lease can be acquired immediately.
func TestNode_LockDelay_NotAfterRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		n := c.Leader()
		request := acquire("l", "a", "r", time.Second)
		request.LockDelay = time.Minute
		mustRelease(t, n, "l", mustAcquire(t, n, request))
		mustAcquire(t, n, acquire("l", "b", "r", time.Second))
	})
}
