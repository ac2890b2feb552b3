package cluster_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

func mustRevoke(t *testing.T, n *cluster.Node, name string, token uint64, reason string) lease.Result {
	t.Helper()
	out, err := n.Revoke(ctx, lease.Revoke{Name: name, Token: token, Reason: reason})
	if err != nil {
		t.Fatalf("revoke %s with token %d: %v", name, token, err)
	}
	return out.Result
}

// A revoked lease is free immediately. When the former holder renews, releases or retries its
// acquire, the refusal contains the reason and the log index of the revoke.
func TestNode_Revoke_TellsTheFormerHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		g := mustAcquire(t, n, acquire("jobs/a", "h", "1", time.Minute))

		if _, err := n.Revoke(ctx, lease.Revoke{Name: "jobs/a", Token: g.Token + 1, Reason: "guessed"}); !errors.Is(err, lease.ErrLost) {
			t.Errorf("a revoke with the wrong token returned %v, want ErrLost", err)
		}
		mustRenew(t, n, "jobs/a", g) // The refused revoke had no effect.
		r := mustRevoke(t, n, "jobs/a", g.Token, "stuck since noon")
		again := mustRevoke(t, n, "jobs/a", g.Token, "asked twice")
		if r.Already || !again.Already || again.Ended.Index != r.Entry.Index || again.Ended.Reason != "stuck since noon" {
			t.Errorf("two revokes returned %+v and %+v; want the second to report the first, at index %d", r, again.Ended, r.Entry.Index)
		}

		for what, call := range map[string]func() error{
			"renew": func() error {
				_, err := n.Renew(ctx, lease.Renew{Name: "jobs/a", Holder: "h", Token: g.Token})
				return err
			},
			"release": func() error {
				_, err := n.Release(ctx, lease.Release{Name: "jobs/a", Holder: "h", Token: g.Token})
				return err
			},
			"acquire": func() error { _, err := n.Acquire(ctx, acquire("jobs/a", "h", "1", time.Minute)); return err },
		} {
			var refused *cluster.Refusal
			if err := call(); !errors.As(err, &refused) {
				t.Errorf("%s: %v, want a refusal", what, err)
				continue
			}
			ended := refused.Result.Ended
			if ended == nil || ended.How != lease.Revoked || ended.Reason != "stuck since noon" || ended.Index != r.Entry.Index {
				t.Errorf("%s: the refusal names %+v, want the revoke with its reason and index", what, ended)
			}
		}
		mustAcquire(t, n, acquire("jobs/a", "next", "1", time.Minute))
	})
}

// A revoked lease cannot be acquired during its lock delay, even after a failover. Reads show the
// lease as cooling until the delay has passed.
func TestNode_Revoke_LockDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		const delay = 5 * time.Second
		request := acquire("jobs/a", "h", "1", time.Minute)
		request.LockDelay = delay
		g := mustAcquire(t, n, request)
		revoked := time.Now()
		r := mustRevoke(t, n, "jobs/a", g.Token, "its disk is full")

		cooling := func(n *cluster.Node) time.Duration {
			t.Helper()
			view, _, err := n.Lease(ctx, "jobs/a", cluster.Linearizable)
			if err != nil || view.Lease.State() != lease.Cooling || view.Last == nil {
				t.Fatalf("the read returned %+v, %v; want a cooling lease", view, err)
			}
			if cd := view.Lease.Cooldown; cd.Token != g.Token || cd.Since != r.Entry.Index || cd.Delay != delay || view.Last.Reason != "its disk is full" {
				t.Errorf("the read shows the cooldown %+v and the ended grant %+v, want both to describe the revoke", cd, view.Last)
			}
			return view.Remaining
		}
		if left := cooling(n); left <= 0 || left > delay {
			t.Errorf("%v are left of a lock delay of %v", left, delay)
		}
		page, _, err := n.Leases(ctx, cluster.LeaseQuery{Limit: 10}, cluster.Linearizable)
		if err != nil || len(page.Leases) != 1 || page.Leases[0].Lease.State() != lease.Cooling {
			t.Errorf("the list is %+v, %v; want one cooling lease", page, err)
		}
		if _, err := n.Acquire(ctx, acquire("jobs/a", "next", "1", time.Minute)); !errors.Is(err, lease.ErrCooling) {
			t.Errorf("an acquire during the lock delay returned %v, want ErrCooling", err)
		}
		time.Sleep(delay / 2)
		c.Crash(n.ID())
		n2 := c.Leader()
		if left := cooling(n2); left <= 0 || left > delay {
			t.Errorf("the new leader reports %v left, want a positive time of at most %v", left, delay)
		}
		c.Until("the lease is free", func() bool {
			view, _, err := n2.Lease(ctx, "jobs/a", cluster.Linearizable)
			return err == nil && view.Lease == nil
		})
		if took := time.Since(revoked); took < delay {
			t.Errorf("the lease was free after %v, before its lock delay of %v had passed", took, delay)
		}
		mustAcquire(t, n2, acquire("jobs/a", "next", "1", time.Minute))
		c.Start(n.ID())
	})
}

// A lookup by request ID finds live grants, waiters and ended grants.
func TestNode_Requests_FindsWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		held := mustAcquire(t, n, acquire("busy", "first", "x", time.Minute))
		gone := mustAcquire(t, n, acquire("gone", "h", "id", time.Minute))
		mustRevoke(t, n, "gone", gone.Token, "a test")
		live := mustAcquire(t, n, acquire("live", "h", "id", time.Minute))
		request := acquire("busy", "h", "id", time.Minute)
		request.Wait = time.Minute
		done := make(chan error, 1)
		go func() { _, err := n.Acquire(ctx, request); done <- err }()
		c.Until("the request is in the queue", func() bool { return n.Status().Waiters == 1 })

		for name, want := range map[string]int{"busy": 1, "gone": 1, "live": 1, "free": 0} {
			known, _, err := n.Requests(ctx, cluster.RequestQuery{ID: "id", Name: name}, cluster.Linearizable)
			if err != nil || len(known) != want || want == 1 && known[0].Name != name {
				t.Errorf("the lookup for the lease %s returned %+v, %v; want %d results", name, known, err, want)
			}
		}
		known, read, err := n.Requests(ctx, cluster.RequestQuery{ID: "id"}, cluster.Linearizable)
		if err != nil || len(known) != 3 {
			t.Fatalf("the lookup returned %+v, %v; want three results", known, err)
		}
		if r := known[0]; r.Name != "live" || r.Grant == nil || r.Grant.Token != live.Token {
			t.Errorf("the first result is %+v, want the live grant", r)
		}
		if r := known[1]; r.Name != "busy" || r.Holder != "h" || r.Waiter == nil || r.Waiter.Place <= live.Token || r.Waiter.Place > read.Index {
			t.Errorf("the second result is %+v, want the waiter", r)
		}
		if r := known[2]; r.Name != "gone" || r.Ended == nil || r.Ended.Reason != "a test" {
			t.Errorf("the third result is %+v, want the revoked grant", r)
		}
		// Like a release, a revoke passes the lease to the first waiter.
		r := mustRevoke(t, n, "busy", held.Token, "make room")
		if err := <-done; err != nil {
			t.Errorf("the waiting acquire returned %v, want a grant", err)
		}
		if got := token(n, "busy"); got != r.Entry.Index {
			t.Errorf("the waiter has token %d, want the index of the revoke, %d", got, r.Entry.Index)
		}
	})
}
