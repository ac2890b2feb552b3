package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// withLongTimeouts gives one node very long Raft timeouts. As a leader, that node does not step down
// until long after the others have elected a new leader.
func withLongTimeouts(id string) clustertest.Options {
	return clustertest.Options{Configure: func(cfg *cluster.Config) {
		if cfg.ID == id {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = 10*time.Second, 10*time.Second
		}
	}}
}

// deposeWithDelayedAcks replaces the leader n1 without n1 noticing. Messages to n1 are delayed by
// latency, and messages from n1 are blocked. The other nodes elect a new leader, which releases the
// lease "job" and grants it to a new holder, while their earlier acknowledgements to n1 are still in
// flight. The function returns both leaders, and the time at which the first delayed acknowledgement
// arrives.
func deposeWithDelayedAcks(t *testing.T, c *clustertest.Cluster, latency time.Duration) (old, leader *cluster.Node, arrival time.Time) {
	t.Helper()
	old = transfer(t, c, "n1")
	g := mustAcquire(t, old, acquire("job", "old holder", "1", time.Minute))
	time.Sleep(time.Second) // Let the cluster become idle.
	c.Delay("n2", "n1", latency)
	c.Delay("n3", "n1", latency)
	arrival = time.Now().Add(latency)
	time.Sleep(300 * time.Millisecond) // The followers acknowledge a few more heartbeats.
	c.Cut("n1", "n2")
	c.Cut("n1", "n3")
	leader = c.Leader("n2", "n3")
	mustRelease(t, leader, "job", g)
	mustAcquire(t, leader, acquire("job", "new holder", "2", time.Minute))
	if time.Now().After(arrival.Add(-100 * time.Millisecond)) {
		t.Fatalf("the election took too long, so the test checks nothing")
	}
	if s := old.Status(); s.Role != cluster.Leader || s.Term >= leader.Status().Term {
		t.Fatalf("the old leader has already noticed its replacement: %+v", s)
	}
	return old, leader, arrival
}

// A leader that has been replaced without noticing must not serve a linearizable read, which would
// show the old holder. That holds even when delayed acknowledgements from its former followers
// arrive during the read.
func TestNode_Lease_OnDeposedLeader_NeverShowsOldHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, withLongTimeouts("n1"))
		old, _, arrival := deposeWithDelayedAcks(t, c, 4*time.Second)
		time.Sleep(time.Until(arrival.Add(-50 * time.Millisecond)))
		stale, _, err := old.Lease(ctx, "job", cluster.Stale)
		if err != nil || stale.Lease == nil || stale.Lease.Grant.Holder != "old holder" {
			t.Fatalf("a stale read on the old leader returned %+v, %v; want the old holder, or the test checks nothing", stale, err)
		}
		reads := 0
		c.Net.Heal("n1:8000", "n2:8000") // The probes of n1 now reach nodes that know the newer term.
		c.Net.Heal("n1:8000", "n3:8000")
		for until := arrival.Add(time.Second); time.Now().Before(until); {
			errs, slowest := runConcurrently(10, func(i int) error {
				time.Sleep(time.Duration(i) * 3 * time.Millisecond)
				view, read, err := old.Lease(ctx, "job", cluster.Linearizable)
				if err == nil {
					t.Errorf("%v after the delayed acknowledgements arrived, the old leader served %+v at index %d", time.Since(arrival), view, read.Index)
				}
				return err
			})
			reads += len(errs)
			if slowest > 2*time.Second+30*time.Millisecond {
				t.Errorf("a read took %v, want at most 2s", slowest)
			}
		}
		if reads < 10 {
			t.Errorf("the test made only %d reads, want at least 10", reads)
		}
		c.DelayAll(0)
	})
}

// A nonvoter takes no part in an election, so its term says nothing about a newer leader. The two
// voters on the other side are a majority without it.
func TestNode_Lease_IsConfirmedOnlyByVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, withLongTimeouts("n1"))
		old := transfer(t, c, "n1")
		addNonvoter(c)
		c.Net.Partition([]string{"n1:8000", "n4:8000"}, []string{"n2:8000", "n3:8000"})
		leader := c.Leader("n2", "n3")
		mustAcquire(t, leader, acquire("job", "alice", "1", time.Minute))
		if view, _, err := leader.Lease(ctx, "job", cluster.Linearizable); err != nil || view.Lease == nil {
			t.Errorf("a read on the new leader returned %+v, %v; want the lease", view, err)
		}

		view, _, err := old.Lease(ctx, "job", cluster.Linearizable)
		if !isUnavailable(err, cluster.NoQuorum) {
			t.Errorf("a read on the old leader returned %+v, %v; want no_quorum", view, err)
		}
		if role, n4 := old.Status().Role, old.Members().Members[3]; role != cluster.Leader || !n4.Reachable {
			t.Errorf("n1 is a %s and sees %+v; want a leader that reaches n4, or the test checks nothing", role, n4)
		}
	})
}

// This test shows why reads do not use raft.VerifyLeader. In the same situation as above,
// VerifyLeader counts acknowledgements that were sent before it was called, and so confirms a leader
// that has been replaced. If this test fails, the library has changed, and peers.confirm may have
// become unnecessary.
func TestRaft_VerifyLeader_ConfirmsDeposedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, withLongTimeouts("n1"))
		old, leader, arrival := deposeWithDelayedAcks(t, c, 4*time.Second)
		time.Sleep(time.Until(arrival.Add(-50 * time.Millisecond)))
		began := time.Now()
		err := old.Raft().VerifyLeader().Error()
		t.Logf("VerifyLeader on the leader of term %d took %v and returned %v; term %d had begun by then", old.Status().Term, time.Since(began), err, leader.Status().Term)
		if err != nil {
			t.Errorf("VerifyLeader returned %v, want it to confirm the deposed leader wrongly", err)
		}
		c.DelayAll(0)
	})
}

// Only responses to probes that were sent after a read arrived can confirm that read. So every read
// takes at least one round trip, however many responses are already in flight.
func TestNode_Lease_ConfirmationTakesARoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		mustAcquire(t, leader, acquire("job", "h", "1", time.Minute))
		const roundTrip = 120 * time.Millisecond
		c.DelayAll(roundTrip / 2)
		time.Sleep(time.Second)
		errs, _ := runConcurrently(300, func(i int) error {
			time.Sleep(time.Duration(i) * 7 * time.Millisecond)
			began := time.Now()
			_, _, err := leader.Lease(ctx, "job", cluster.Linearizable)
			if took := time.Since(began); err == nil && (took < roundTrip || took > 3*roundTrip) {
				return fmt.Errorf("read %d was confirmed after %v, want one to three round trips of %v", i, took, roundTrip)
			}
			return err
		})
		for _, err := range errs {
			if err != nil {
				t.Error(err)
			}
		}
	})
}

// The leadership check of a read also considers the node's own term. A node that has voted in a
// newer term must not confirm its old term, even if the only other node that it reaches is still in
// the old term.
func TestNode_Confirm_OwnTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, withLongTimeouts("n3"))
		old := transfer(t, c, "n1")
		term := old.Status().Term
		time.Sleep(time.Second)
		c.Net.Partition([]string{"n1:8000", "n2:8000"}, []string{"n3:8000"})
		transfer(t, c, "n2")
		c.Until("n1 follows", func() bool { return old.Status().Term > term })
		// From now on n1 reaches only n3, which has missed the election.
		c.Net.Partition([]string{"n1:8000"}, []string{"n2:8000"})
		c.Net.Heal("n1:8000", "n3:8000")
		c.Net.Heal("n3:8000", "n1:8000")
		if got := c.Node("n3").Status().Term; got != term {
			t.Fatalf("n3 has advanced to term %d, so the test checks nothing", got)
		}
		if err := old.Confirm(ctx, term); err == nil {
			t.Errorf("n1 confirmed its leadership of term %d, although it is in term %d", term, old.Status().Term)
		}
	})
}

// Concurrent leadership checks for different terms neither block each other nor share a result. Only
// the checks for the current term succeed.
func TestNode_Confirm_DifferentTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		term := leader.Status().Term
		c.DelayAll(20 * time.Millisecond)
		time.Sleep(time.Second)
		errs, slowest := runConcurrently(40, func(i int) error {
			time.Sleep(time.Duration(i) * 5 * time.Millisecond)
			return leader.Confirm(ctx, term-uint64(i%2))
		})
		for i, err := range errs {
			if (err == nil) != (i%2 == 0) {
				t.Errorf("check %d for term %d returned %v, want success only for the current term", i, term-uint64(i%2), err)
			}
		}
		if slowest > 500*time.Millisecond {
			t.Errorf("the slowest check took %v, want at most 500ms", slowest)
		}
	})
}

// Leases are listed in pages, in order of name, and each page says where the next begins. Together
// the pages contain every lease with the prefix exactly once.
func TestNode_Leases_Pages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		var names []string
		for i := range 25 {
			names = append(names, fmt.Sprintf("b/%d", i), fmt.Sprintf("b%d", i))
		}
		names = append(names, "a", "b", "b/", "c", "b.")
		names = slices.DeleteFunc(names, func(n string) bool { return lease.CheckName(n) != nil })
		slices.Sort(names)
		for _, name := range names {
			mustAcquire(t, leader, acquire(name, "h", "1", time.Hour))
		}
		gone := mustAcquire(t, leader, acquire("b/gone", "h", "1", time.Hour))
		mustRelease(t, leader, "b/gone", gone)

		for _, prefix := range []string{"", "b", "b/", "b/1", "c", "d", "\x00"} {
			want := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return !strings.HasPrefix(n, prefix) })
			for _, limit := range []int{1, 2, 7, len(want), cluster.MaxPage} {
				if limit == 0 {
					continue
				}
				var got []string
				query := cluster.LeaseQuery{Prefix: prefix, Limit: limit}
				for pages := 1; ; pages++ {
					page, _, err := leader.Leases(ctx, query, cluster.Stale)
					if err != nil || len(page.Leases) > limit || pages > len(names)+1 {
						t.Fatalf("prefix %q, limit %d, page %d: %d leases, %v", prefix, limit, pages, len(page.Leases), err)
					}
					for _, v := range page.Leases {
						if v.Lease == nil || v.Remaining <= 0 || v.Remaining > time.Hour {
							t.Errorf("the list contains %+v, want a held lease with a remaining time of at most 1h", v)
						}
						got = append(got, v.Name)
					}
					if page.Next == "" {
						break
					}
					query.After = page.Next
				}
				if !slices.Equal(got, want) {
					t.Errorf("prefix %q, limit %d: got %v, want %v", prefix, limit, got, want)
				}
			}
		}
		// After does not have to name an existing lease, or to start with the prefix.
		for after, want := range map[string]int{"a": 2, "b/gone": 0, "b/24": 0, "b/10x": 2, "zz": 0} {
			page, _, err := leader.Leases(ctx, cluster.LeaseQuery{Prefix: "b/2", After: after, Limit: 2}, cluster.Linearizable)
			if err != nil || len(page.Leases) != want {
				t.Errorf("after %q: %d leases, %v, want %d", after, len(page.Leases), err, want)
			}
		}
	})
}

// A lookup by request ID returns the live and ended grants of every lease and holder that used the
// ID. Refused requests are not remembered.
func TestNode_Requests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		live := mustAcquire(t, leader, acquire("live", "h", "r", time.Hour))
		gone := mustAcquire(t, leader, acquire("gone", "other", "r", time.Hour))
		mustAcquire(t, leader, acquire("unrelated", "h", "r2", time.Hour))
		mustRelease(t, leader, "gone", gone)
		leader.Acquire(ctx, acquire("live", "late", "refused", time.Hour))

		known, read, err := leader.Requests(ctx, cluster.RequestQuery{ID: "r"}, cluster.Linearizable)
		if err != nil || len(known) != 2 || read.Index == 0 {
			t.Fatalf("the lookup returned %+v, %+v, %v; want two grants", known, read, err)
		}
		if r := known[0]; r.Name != "live" || r.Holder != "h" || r.Grant == nil || r.Grant.Token != live.Token || r.Ended != nil {
			t.Errorf("the first result is %+v, want the live grant", r)
		}
		if r := known[1]; r.Name != "gone" || r.Holder != "other" || r.Ended == nil || r.Ended.Token != gone.Token || r.Ended.How != lease.Released || r.Grant != nil {
			t.Errorf("the second result is %+v, want the released grant", r)
		}
		for _, id := range []string{"refused", "never seen", ""} {
			if known, _, err := leader.Requests(ctx, cluster.RequestQuery{ID: id}, cluster.Linearizable); err != nil || len(known) != 0 {
				t.Errorf("%q: %+v, %v, want nothing", id, known, err)
			}
		}
		if _, _, err := c.Follower().Requests(ctx, cluster.RequestQuery{ID: "r"}, cluster.Linearizable); !isNotLeader(err) {
			t.Errorf("a follower returned %v, want NotLeader", err)
		}
	})
}

// A follower redirects linearizable reads to the leader. It serves stale reads, and reports its
// applied index and its last contact with the leader.
func TestNode_Lease_OnFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader, follower := c.Leader(), c.Follower()
		g := mustAcquire(t, leader, acquire("job", "h", "1", time.Minute))
		time.Sleep(time.Second)
		if _, _, err := follower.Lease(ctx, "job", cluster.Linearizable); !isNotLeader(err) {
			t.Errorf("got %v, want NotLeader", err)
		}
		view, read, err := follower.Lease(ctx, "job", cluster.Stale)
		if err != nil || view.Lease == nil || view.Lease.Grant.Token != g.Token || view.Remaining >= 0 {
			t.Errorf("the stale read returned %+v, %v; want token %d and an unknown remaining time", view, err, g.Token)
		}
		if read.Index != g.Token || read.Leader.ID != leader.ID() || read.LastContact <= 0 || read.LastContact > time.Second || read.ClusterID != leader.Status().ClusterID {
			t.Errorf("the stale read is described as %+v, want the index of the grant and a recent contact with the leader", read)
		}
		view, read, err = leader.Lease(ctx, "job", cluster.Stale)
		if err != nil || view.Remaining != 59*time.Second || read.LastContact != 0 {
			t.Errorf("a stale read on the leader returned %+v, %+v, %v; want 59s remaining and a LastContact of 0", view, read, err)
		}
	})
}

// Log returns the requested entries as far as they exist, and handles extreme arguments without a
// panic.
func TestNode_Log_Bounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		mustAcquire(t, leader, acquire("job", "h", "1", time.Minute))
		all, err := leader.Log(0, 1000)
		if err != nil || all.First != 1 || all.Last != uint64(len(all.Entries)) || all.Last < 4 {
			t.Fatalf("Log returned %+v, %v; want all entries from index 1, and at least 4", all, err)
		}
		var kinds []string
		for i, e := range all.Entries {
			kinds = append(kinds, e.Kind)
			if e.Index != uint64(i+1) || e.Term == 0 {
				t.Errorf("entry %d is %+v, want that index and a term", i+1, e)
			}
		}
		for _, kind := range []string{"configuration", "noop", "lead", "acquire"} {
			if !slices.Contains(kinds, kind) {
				t.Errorf("kinds are %v, want %s among them", kinds, kind)
			}
		}
		if members := all.Entries[0].Members; len(members) != 3 || members[0].Suffrage != "voter" {
			t.Errorf("the first configuration is %+v, want 3 voters", members)
		}
		last := all.Last
		for _, q := range []struct {
			from        uint64
			limit, want int
		}{
			{0, 1, 1},
			{1, 1, 1},
			{2, 2, 2},
			{last, 10, 1},
			{last + 1, 10, 0},
			{last + 100, 1, 0},
			{1, 0, 0},
			{0, 0, 0},
			{1 << 63, 1000, 0},
			{^uint64(0), 1000, 0},
			{^uint64(0), 1, 0},
		} {
			page, err := leader.Log(q.from, q.limit)
			if err != nil || len(page.Entries) != q.want || page.First != 1 || page.Last != last {
				t.Errorf("from %d limit %d: %d entries of %d to %d, %v, want %d", q.from, q.limit, len(page.Entries), page.First, page.Last, err, q.want)
			}
			if q.want > 0 && page.Entries[0].Index != max(q.from, 1) {
				t.Errorf("the page from index %d begins at index %d", q.from, page.Entries[0].Index)
			}
		}
	})
}

// The leader refuses a request that exceeds its limits without appending it to the log. Leases that
// are already held are not affected.
func TestNode_Limits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.MaxLeases = 2 }})
		leader := c.Leader()
		a := mustAcquire(t, leader, acquire("a", "h", "1", time.Hour))
		mustAcquire(t, leader, acquire("b", "h", "1", time.Hour))
		before := leader.Status().LastIndex
		_, err := leader.Acquire(ctx, acquire("c", "h", "1", time.Hour))
		var limit *cluster.LimitError
		if !asError(err, &limit) || limit.Code != "too_many_leases" {
			t.Errorf("acquiring a third lease returned %v, want too_many_leases", err)
		}
		for _, ttl := range []time.Duration{-1, 0, 99 * time.Millisecond, 24*time.Hour + time.Millisecond} {
			var field *lease.FieldError
			if _, err := leader.Acquire(ctx, acquire("a", "h", "1", ttl)); !asError(err, &field) || field.Field != "ttl_ms" {
				t.Errorf("an acquire with a TTL of %v returned %v, want a FieldError for ttl_ms", ttl, err)
			}
			if ttl == 0 {
				continue // In a renewal, a TTL of 0 keeps the current TTL.
			}
			if _, err := leader.Renew(ctx, lease.Renew{Name: "a", Holder: "h", Token: a.Token, TTL: ttl}); !asError(err, &field) {
				t.Errorf("a renewal with a TTL of %v returned %v, want a FieldError", ttl, err)
			}
		}
		if after := leader.Status().LastIndex; after != before {
			t.Errorf("the refused requests appended %d entries, want none", after-before)
		}
		mustAcquire(t, leader, acquire("a", "h", "1", time.Hour)) // a replay
		mustRenew(t, leader, "a", a)
		mustRelease(t, leader, "a", a)
		mustAcquire(t, leader, acquire("c", "h", "2", time.Hour))
	})
}
