package cluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster/clustertest"
)

// The proposer briefly holds back an acquire that will only join a queue, so that it shares a commit
// with the next proposal. That proposal ends the delay, and follows the acquire in the log.
func TestNode_CommitDelay_EndsWithNextProposal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		g := mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		began := time.Now()
		w := startWaiting(n, waitFor("l", "b", time.Hour, time.Minute))
		synctest.Wait()
		if last := n.Status().LastIndex; last != g.Token {
			t.Errorf("the log ends at %d, want %d: the acquire was not held back", last, g.Token)
		}
		mustRelease(t, n, "l", g)
		if got := w.granted(t); got.Place != g.Token+1 || got.Token != g.Token+2 || time.Since(began) != 0 {
			t.Errorf("after token %d the waiter got position %d and token %d, %v later; want the next two indexes and no delay", g.Token, got.Place, got.Token, time.Since(began))
		}
	})
}

// An acquire of a free lease is not held back, even if it is willing to wait.
func TestNode_CommitDelay_NotForFreeLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		startWaiting(n, waitFor("l", "a", time.Hour, time.Minute)).granted(t)
	})
}

// The commit delay starts with the first waiting acquire. Later acquires do not extend it.
func TestNode_CommitDelay_IsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		for i := range 3 {
			defer startWaiting(n, waitFor("l", fmt.Sprint("w", i), time.Hour, time.Minute)).disconnect()
			time.Sleep(700 * time.Microsecond)
		}
		if got := fmt.Sprint(queueOf(n, "l")); got != "[w0 w1 w2]" {
			t.Errorf("after 2.1 ms the queue is %s, want [w0 w1 w2]", got)
		}
	})
}
