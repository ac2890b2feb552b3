package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// The request first waits for a new leader to serve, and then for a write that does not finish in
// time. Both waits count against the same timeout of 2 s.
func TestNode_Acquire_Waiting_HasOneResponseTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		c.Leader()
		c.Crash("n1")
		delays := make(chan time.Duration, 3)
		for _, d := range []time.Duration{0, 700 * time.Millisecond, 3 * time.Second} { // no-op, Lead, acquire
			delays <- d
		}
		close(delays)
		c.Disk("n1").SetBefore(func(w clustertest.Write) error {
			if w == clustertest.WriteLog {
				time.Sleep(<-delays)
			}
			return nil
		})
		n1 := c.Start("n1")
		c.Until("n1 writes its Lead entry", func() bool { return n1.Status().Role == cluster.Leader && len(delays) == 1 })
		began := time.Now()
		if _, err := n1.Acquire(ctx, waitFor("job", "alice", time.Minute, time.Minute)); !isUnknown(err) || time.Since(began) > 2*time.Second {
			t.Errorf("after %v, the acquire returned %v; want an unknown outcome within 2s", time.Since(began), err)
		}
		time.Sleep(3 * time.Second)
	})
}
