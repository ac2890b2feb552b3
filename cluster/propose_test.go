package cluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster/clustertest"
)

// An acquire that only joins a queue waits for the next proposal, and takes effect before it. That
// one is not delayed.
func TestNode_CommitDelay_EndsWithNextProposal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		g := mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		began := time.Now()
		w := startWaiting(n, waitFor("l", "b", time.Hour, time.Minute))
		synctest.Wait()
		if last := n.Status().LastIndex; last != g.Token {
			t.Errorf("the log ends at %d, want %d: the acquire had a commit of its own", last, g.Token)
		}
		mustRelease(t, n, "l", g)
		if got := w.granted(t); got.Place != g.Token+1 || got.Token != g.Token+2 || time.Since(began) != 0 {
			t.Errorf("after token %d: place %d and token %d, %v later", g.Token, got.Place, got.Token, time.Since(began))
		}
	})
}

// An acquire that is granted by its own entry is not delayed, although it would have waited.
func TestNode_CommitDelay_NotForFreeLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		startWaiting(n, waitFor("l", "a", time.Hour, time.Minute)).granted(t)
	})
}

// The delay counts from the first acquire: those that follow do not make it longer.
func TestNode_CommitDelay_IsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		mustAcquire(t, n, acquire("l", "a", "r", time.Hour))
		for i := range 3 {
			defer startWaiting(n, waitFor("l", fmt.Sprint("w", i), time.Hour, time.Minute)).hangUp()
			time.Sleep(700 * time.Microsecond)
		}
		if got := fmt.Sprint(queueOf(n, "l")); got != "[w0 w1 w2]" {
			t.Errorf("after 2.1 ms the queue is %s", got)
		}
	})
}
