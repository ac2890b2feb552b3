package cluster_test

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/fsm"
	"leasehold/lease"
)

// A lease that is not renewed again expires no earlier than one TTL after its last renewal was
// applied. It expires at most 50 ms plus the time of one commit later than that.
func TestCluster_Expiry_Bounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		const latency = 10 * time.Millisecond
		c.DelayAll(latency)
		for i := range 20 {
			name := fmt.Sprint("job/", i)
			g := mustAcquire(t, leader, acquire(name, "h", "1", time.Second))
			time.Sleep(time.Duration(i) * 47 * time.Millisecond)
			mustRenew(t, leader, name, g)
			applied := time.Now() // Renew returns at the virtual instant at which the leader applies the entry.
			ended := untilFree(t, leader, name).Sub(applied)
			commit := 2*latency + time.Millisecond // includes the polling interval of untilFree
			if ended < time.Second || ended > 1050*time.Millisecond+commit {
				t.Errorf("%s ended %v after its renewal, want 1s to 1.05s and a commit (%v)", name, ended, commit)
			}
		}
	})
}

// untilFree polls a node's local state every millisecond, and returns the time at which the lease is
// no longer held.
func untilFree(t *testing.T, n *cluster.Node, name string) time.Time {
	t.Helper()
	for range 60_000 {
		if token(n, name) == 0 {
			return time.Now()
		}
		time.Sleep(time.Millisecond)
	}
	t.Fatalf("%s is still held after a minute", name)
	return time.Time{}
}

// A refused client that waits for RetryAfter and then retries once always gets the lease, provided
// that the holder does not renew it.
func TestNode_Acquire_RetryAfter_Suffices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		c.DelayAll(3 * time.Millisecond)
		errs, _ := runConcurrently(100, func(i int) error {
			name := fmt.Sprint("job/", i)
			ttl := time.Duration(100+37*i) * time.Millisecond
			if _, err := leader.Acquire(ctx, acquire(name, "silent", "1", ttl)); err != nil {
				return err
			}
			time.Sleep(ttl * time.Duration(i%4) / 3) // 0, 1/3, 2/3 or all of the TTL
			_, err := leader.Acquire(ctx, acquire(name, "next", "2", time.Second))
			if err == nil {
				return nil // The lease had already expired.
			}
			var refused *cluster.Refusal
			if !errors.As(err, &refused) || !errors.Is(err, lease.ErrHeld) || refused.RetryAfter <= 0 || refused.RetryAfter > ttl {
				return fmt.Errorf("the acquire returned %v with RetryAfter %v, want ErrHeld and at most the TTL of %v", err, refused.RetryAfter, ttl)
			}
			time.Sleep(refused.RetryAfter)
			if _, err := leader.Acquire(ctx, acquire(name, "next", "3", time.Second)); err != nil {
				return fmt.Errorf("the retry after %v failed: %w", refused.RetryAfter, err)
			}
			return nil
		})
		for i, err := range errs {
			if err != nil {
				t.Errorf("client %d: %v", i, err)
			}
		}
	})
}

// A renewal that reaches the leader before the deadline succeeds, even if it is committed after the
// deadline. Another client that tries to acquire the lease in the meantime is refused.
func TestNode_Renew_InFlightAtTheDeadline_Wins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		g := mustAcquire(t, leader, acquire("job", "h", "1", time.Second))
		acquired := time.Now()
		c.DelayAll(100 * time.Millisecond)
		for range 5 {
			time.Sleep(time.Until(acquired.Add(950 * time.Millisecond)))
			var renewing sync.WaitGroup
			var applied time.Time
			var renewed error
			renewing.Go(func() {
				_, renewed = leader.Renew(ctx, lease.Renew{Name: "job", Holder: "h", Token: g.Token})
				applied = time.Now()
			})
			time.Sleep(60 * time.Millisecond) // the deadline has passed
			if _, err := leader.Acquire(ctx, acquire("job", "other", "2", time.Second)); !errors.Is(err, lease.ErrHeld) {
				t.Errorf("another client's acquire returned %v, want ErrHeld", err)
			}
			renewing.Wait()
			if renewed != nil {
				t.Fatalf("the renewal failed: %v", renewed)
			}
			if applied.Before(acquired.Add(time.Second)) {
				t.Fatal("the renewal was committed before the deadline, so the test checks nothing")
			}
			acquired = applied
		}
		if n := countEntries(t, leader, "expire"); n != 0 {
			t.Errorf("%d expiries are in the log, want none", n)
		}
	})
}

// A renewal in flight postpones the expiry only if it comes from the holder. Another client that
// knows the token cannot keep the lease alive with a stream of renewals that will be refused.
func TestNode_Renew_ByAnother_DoesNotHoldExpiryBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		g := mustAcquire(t, leader, acquire("job", "h", "1", time.Second))
		acquired := time.Now()
		c.DelayAll(50 * time.Millisecond)
		var strangers sync.WaitGroup
		for i := range 300 { // About ten renewals are in flight at any time.
			strangers.Go(func() {
				time.Sleep(time.Duration(i) * 10 * time.Millisecond)
				_, err := leader.Renew(ctx, lease.Renew{Name: "job", Holder: "stranger", Token: g.Token})
				if !errors.Is(err, lease.ErrNotHolder) && !errors.Is(err, lease.ErrLost) {
					t.Errorf("renewal %d returned %v, want ErrNotHolder or ErrLost", i, err)
				}
			})
		}
		if ended := untilFree(t, leader, "job").Sub(acquired); ended > 1500*time.Millisecond {
			t.Errorf("the lease ended after %v, want 1s and a commit", ended)
		}
		strangers.Wait()
	})
}

// countEntries counts the entries of a kind in a node's log.
func countEntries(t *testing.T, n *cluster.Node, kind string) (count int) {
	t.Helper()
	page, err := n.Log(1, 1_000_000)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range page.Entries {
		if e.Kind == kind {
			count++
		}
	}
	return count
}

// A new leader gives every lease its full TTL again. Neither the old leader's deadline nor an Expire
// command from the old term ends the lease.
func TestCluster_LeaderChange_FullTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		old := c.Leader()
		g := mustAcquire(t, old, acquire("job", "h", "1", time.Second))
		term := old.Status().Term
		time.Sleep(990 * time.Millisecond)
		changed := time.Now()
		leader := transfer(t, c, others(c, old.ID())[0])
		if since := time.Since(changed); since > 10*time.Millisecond {
			t.Logf("the transfer took %v", since)
		}
		late := lease.Expire{Name: "job", Token: g.Token, Renewal: g.Renewal, Term: term}
		future := leader.Raft().Apply(fsm.EncodeCommand(late), time.Second)
		if err := future.Error(); err != nil {
			t.Fatal(err)
		}
		if r := future.Response().(lease.Result); !errors.Is(r.Err, lease.ErrOldTerm) {
			t.Errorf("an Expire from the old term returned %v, want ErrOldTerm", r.Err)
		}
		if ended := untilFree(t, leader, "job").Sub(changed); ended < time.Second || ended > 1100*time.Millisecond {
			t.Errorf("the lease ended %v after the change of leader, want its full TTL of 1s", ended)
		}
	})
}

// When 20,000 leases reach their deadline together, all of them expire within a second, and acquires
// of other leases are delayed by at most a few commits.
func TestCluster_Expiry_Storm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		leases := 20_000
		if testing.Short() {
			leases = 2000
		}
		const latency = 2 * time.Millisecond
		var acquired time.Time
		for first := 0; first < leases; first += 500 {
			errs, took := runConcurrently(500, func(i int) error {
				_, err := leader.Acquire(ctx, acquire(fmt.Sprint("storm/", first+i), "h", "1", 10*time.Second))
				return err
			})
			if err := errors.Join(errs...); err != nil || took > 100*time.Millisecond {
				t.Fatalf("acquiring 500 leases returned %v after %v, want success within 100ms", err, took)
			}
		}
		acquired = time.Now()
		c.DelayAll(latency)
		time.Sleep(time.Until(acquired.Add(10*time.Second - 20*time.Millisecond)))

		var clients sync.WaitGroup
		var slowest time.Duration
		clients.Go(func() {
			for i := range 100 {
				begun := time.Now()
				mustAcquire(t, leader, acquire(fmt.Sprint("other/", i), "h", "1", time.Minute))
				slowest = max(slowest, time.Since(begun))
				time.Sleep(5 * time.Millisecond)
			}
		})
		c.Until("all of the storm's leases have ended", func() bool { return leader.Status().Leases <= 100 })
		took := time.Since(acquired.Add(10 * time.Second))
		clients.Wait()
		t.Logf("all ended within %v of their deadline; the slowest of 100 other acquires took %v, a commit takes %v", took, slowest, 2*latency)
		if left := leader.Status().Leases; left != 100 {
			t.Errorf("%d leases are left, want the 100 others", left)
		}
		if took > time.Second {
			t.Errorf("the last lease expired %v after its deadline, want at most 1s", took)
		}
		if slowest > 10*2*latency {
			t.Errorf("another acquire took %v in the storm, want a few commits of %v", slowest, 2*latency)
		}
	})
}

// A burst of requests is committed in batches within a few round trips. No request waits for the
// timer with which Raft periodically sends leftover entries.
func TestCluster_Burst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		c.DelayAll(time.Millisecond)
		time.Sleep(time.Second)
		errs, slowest := runConcurrently(3000, func(i int) error {
			_, err := leader.Acquire(ctx, acquire(fmt.Sprint("job/", i), "h", "1", time.Minute))
			return err
		})
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
		// 3,000 entries are six batches; a batch takes two milliseconds.
		if slowest > 30*time.Millisecond {
			t.Errorf("the slowest acquire took %v, want at most 30ms", slowest)
		}
	})
}

// The largest possible TTL does not overflow the deadline, which would make the lease expire
// immediately.
func TestCluster_LongestTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		longest := time.Duration(math.MaxInt64).Truncate(time.Millisecond)
		c := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.MaxTTL = longest }})
		n := c.Leader()
		time.Sleep(time.Second)
		g := mustAcquire(t, n, acquire("l", "a", "1", longest))
		time.Sleep(time.Second)
		if got := token(n, "l"); got != g.Token {
			t.Errorf("after a second the lease has token %d, want %d", got, g.Token)
		}
	})
}

// The renewal is the last command of a batch that waits for room in the proposer's queue. An Expire
// that was proposed at the deadline would get ahead of it.
func TestNode_Renew_WaitingForTheQueueAtTheDeadline_Wins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := settledLeader(c)
		g := mustAcquire(t, leader, acquire("job", "h", "1", time.Second))
		time.Sleep(900 * time.Millisecond)
		slowDisks(c, 200*time.Millisecond, leader.ID())
		absent := lease.Release{Name: "absent", Holder: "h", Token: 1}
		for i := range 1 + cluster.MaxQueue {
			if leader.Propose(absent); i == 0 {
				synctest.Wait() // The proposer waits for this write.
			}
		}
		slowDisks(c, 0, leader.ID())
		answers, err := leader.Batch(ctx, []lease.Command{absent, lease.Renew{Name: "job", Holder: "h", Token: g.Token}})
		if err != nil || answers[1].Err != nil {
			t.Errorf("the renewal failed: %v, %+v", err, answers)
		}
	})
}
