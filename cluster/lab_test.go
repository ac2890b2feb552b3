package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/lease"
)

// inLab runs a test on a cluster of three nodes with fault injection enabled.
func inLab(t *testing.T, f func(t *testing.T, c *clustertest.Cluster)) {
	synctest.Test(t, func(t *testing.T) { f(t, clustertest.New(t, 3, clustertest.Options{Lab: true, Seed: 1})) })
}

// injectFault starts a fault on a node. A fault without a duration lasts ten minutes.
func injectFault(t *testing.T, c *clustertest.Cluster, id string, f faults.Fault) *lab.Active {
	t.Helper()
	if f.DurationMillis == 0 {
		f.DurationMillis = (10 * time.Minute).Milliseconds()
	}
	a, err := c.Lab(id).Begin(f)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// A leader that is cut off in both directions commits nothing, and another node is elected in
// bounded time. When the fault ends, the old leader catches up as a follower.
func TestLab_Cut_OfLeader(t *testing.T) {
	inLab(t, func(t *testing.T, c *clustertest.Cluster) {
		old := c.Leader()
		held := mustAcquire(t, old, acquire("held", "h", "1", time.Hour))
		begun := time.Now()
		cut := injectFault(t, c, old.ID(), faults.Fault{Kind: faults.Cut, DurationMillis: 6000})
		_, err := old.Acquire(ctx, acquire("lost", "h", "1", time.Hour))
		if !isUnknown(err) && !isUnavailable(err) && !isNotLeader(err) {
			t.Errorf("an acquire at the isolated leader returned %v, want Unknown, Unavailable or NotLeader", err)
		}
		next := c.Leader(others(c, old.ID())...)
		if took := time.Since(begun); took > cluster.DefaultConfig().FailoverBound()+2*time.Second {
			t.Errorf("a new leader served after %v, want at most the failover bound plus 2s", took)
		}
		if token(next, "lost") != 0 || token(next, "held") != held.Token {
			t.Error("the new leader has the uncommitted grant, or lacks the committed grant")
		}
		if cut.Healed() {
			t.Fatal("the fault ended before the new leader served, so the test checks nothing")
		}
		g := mustAcquire(t, next, acquire("new", "h", "1", time.Hour))
		if token(old, "new") != 0 {
			t.Error("the new grant reached the old leader despite the cut")
		}
		c.Until("the old leader has the new grant", func() bool { return token(old, "new") == g.Token })
		if took := time.Since(begun); took < 6*time.Second || !cut.Healed() {
			t.Errorf("the old leader caught up %v after the fault began, want that only after the fault's 6s", took)
		}
	})
}

// A leader that cannot send to one follower continues to commit with the other follower. A leader
// that receives nothing from any follower is replaced.
func TestLab_Cut_OneWay(t *testing.T) {
	inLab(t, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Leader()
		rest := others(c, leader.ID())
		cut := injectFault(t, c, leader.ID(), faults.Fault{Kind: faults.Cut, Direction: faults.Out, Peers: rest[:1], DurationMillis: 3000})
		for i := range 20 {
			mustAcquire(t, leader, acquire(fmt.Sprint("job/", i), "h", "1", time.Hour))
			time.Sleep(100 * time.Millisecond)
		}
		if token(c.Node(rest[0]), "job/0") != 0 || token(c.Node(rest[1]), "job/0") == 0 {
			t.Errorf("of the followers %v, want only the second to have received the grants", rest)
		}
		<-cut.Over()
		leader = c.Leader()
		rest = others(c, leader.ID())
		injectFault(t, c, leader.ID(), faults.Fault{Kind: faults.Cut, Direction: faults.In})
		next := c.Leader(rest...)
		mustAcquire(t, next, acquire("after", "h", "1", time.Hour))
	})
}

// A jam holds back the data on the leader's existing connections. Raft continues over new
// connections once it has given up on the old ones. The delayed messages do no harm when they
// finally arrive.
func TestLab_Jam_LateMessagesAreHarmless(t *testing.T) {
	inLab(t, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Leader()
		g := mustAcquire(t, leader, acquire("job", "h", "1", time.Hour))
		jam := injectFault(t, c, leader.ID(), faults.Fault{Kind: faults.Jam, DurationMillis: 40_000})
		c.Until("a release succeeds", func() bool {
			_, err := c.Leader().Release(ctx, lease.Release{Name: "job", Holder: "h", Token: g.Token})
			return err == nil
		})
		if took := time.Since(jam.Begun); jam.Healed() || took < 400*time.Millisecond {
			t.Fatal("the jam had already ended or delayed nothing, so the test checks nothing")
		}
		<-jam.Over()
		time.Sleep(time.Second)
		mustAcquire(t, c.Leader(), acquire("job", "g", "2", time.Hour))
	})
}

// Packet loss and delay slow commits down, but do not make them fail.
func TestLab_LossAndDelay_Slow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Lab: true, Seed: 1, Configure: func(cfg *cluster.Config) {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = 7*time.Second, 7*time.Second // so that packet loss causes no elections
		}})
		leader := c.Leader()
		commit := func(name string) time.Duration {
			start := time.Now()
			mustAcquire(t, leader, acquire(name, "h", "1", time.Hour))
			return time.Since(start)
		}
		quick := commit("before")
		delay := injectFault(t, c, leader.ID(), faults.Fault{Kind: faults.Delay, DelayMillis: 40, JitterMillis: 20})
		if slow := commit("delayed"); slow < quick+80*time.Millisecond || slow > quick+130*time.Millisecond {
			t.Errorf("a commit takes %v without the fault and %v with 40 to 60 ms of delay each way; want 80 to 130 ms more", quick, slow)
		}
		c.Lab(leader.ID()).Heal(delay.ID)
		injectFault(t, c, leader.ID(), faults.Fault{Kind: faults.Loss, Percent: 10})
		var slowest time.Duration
		for i := range 60 {
			slowest = max(slowest, commit(fmt.Sprint("lossy/", i)))
		}
		if slowest < 200*time.Millisecond {
			t.Errorf("with 10%% packet loss, the slowest of 60 commits took %v, want at least 200ms", slowest)
		}
	})
}

// A slow fsync on the leader delays commits, and the delays of two such faults add up. Healing the
// faults releases a write that is being delayed.
func TestLab_SlowFsync(t *testing.T) {
	inLab(t, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Leader()
		for i, want := range []time.Duration{0, 120 * time.Millisecond, 200 * time.Millisecond} {
			if i > 0 {
				injectFault(t, c, leader.ID(), faults.Fault{Kind: faults.SlowFsync, DelayMillis: []int64{0, 120, 80}[i]})
			}
			start := time.Now()
			mustAcquire(t, leader, acquire(fmt.Sprint("job/", i), "h", "1", time.Hour))
			if took := time.Since(start); took < want || took > want+20*time.Millisecond {
				t.Errorf("with %d slow-fsync faults a commit takes %v, want %v", i, took, want)
			}
		}
		start := time.Now()
		time.AfterFunc(50*time.Millisecond, func() { c.Lab(leader.ID()).HealAll() })
		mustAcquire(t, leader, acquire("healed", "h", "1", time.Hour))
		if took := time.Since(start); took > 70*time.Millisecond {
			t.Errorf("a write that was held up took %v, though the fault healed after 50ms", took)
		}
	})
}

// An injected full disk stops a node with the same error as a real full disk, and the other nodes
// continue. After a restart, the node still has the grant that it had acknowledged.
func TestLab_DiskFull(t *testing.T) {
	inLab(t, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Leader()
		before := mustAcquire(t, leader, acquire("before", "h", "1", time.Hour))
		injectFault(t, c, leader.ID(), faults.Fault{Kind: faults.DiskFull, DurationMillis: 60_000})
		if _, err := leader.Acquire(ctx, acquire("during", "h", "1", time.Hour)); err == nil {
			t.Error("a grant was made on a full disk")
		}
		<-leader.Failed()
		if err := leader.Err(); !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "write the log: no space left on device") {
			t.Errorf("the leader stopped with %v, want ENOSPC from a write to the log", err)
		}
		c.Close(leader.ID())
		next := c.Leader()
		mustAcquire(t, next, acquire("after", "h", "1", time.Hour))
		back := c.Start(leader.ID())
		c.Until("the restarted node has caught up", func() bool { return token(back, "after") != 0 })
		if token(back, "before") != before.Token {
			t.Error("the restarted node has lost an acknowledged grant")
		}
	})
}

// The leader's lease clock measures TTLs. If that clock runs twice as fast, a lease expires after
// half its TTL, which breaks guarantee G4 (no early expiry). At half speed, a lease lasts twice its
// TTL. No lease expires while the clock is stopped.
func TestLab_LeaseClock(t *testing.T) {
	for _, tc := range []struct {
		fault faults.Fault
		want  time.Duration
	}{
		{faults.Fault{Kind: faults.ClockRate, Percent: 100}, 4 * time.Second},
		{faults.Fault{Kind: faults.ClockRate, Percent: 200}, 2 * time.Second},
		{faults.Fault{Kind: faults.ClockRate, Percent: 50}, 8 * time.Second},
		{faults.Fault{Kind: faults.ClockStall, DurationMillis: 30_000}, 34 * time.Second},
		{faults.Fault{Kind: faults.ClockRate, Percent: 200, DurationMillis: 1000}, 3 * time.Second},
	} {
		inLab(t, func(t *testing.T, c *clustertest.Cluster) {
			leader := c.Leader()
			injectFault(t, c, leader.ID(), tc.fault)
			mustAcquire(t, leader, acquire("job", "h", "1", 4*time.Second))
			begun := time.Now()
			lasted := untilFree(t, leader, "job").Sub(begun)
			if diff := lasted - tc.want; diff < -60*time.Millisecond || diff > 110*time.Millisecond {
				t.Errorf("%v: a lease of 4 s lasted %v, want %v", tc.fault, lasted, tc.want)
			}
		})
	}
}

// A wrong wall clock on the leader shifts the timestamps of grants equally on all nodes, but does
// not move any deadline. A wrong wall clock on a follower has no effect.
func TestLab_WallShift(t *testing.T) {
	inLab(t, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Leader()
		grantedAt := func(name string, shift time.Duration) {
			t.Helper()
			mustAcquire(t, leader, acquire(name, "h", "1", time.Second))
			granted := time.Now()
			for _, id := range c.Running() {
				var at time.Time
				c.Until(id+" has the grant", func() bool { return token(c.Node(id), name) != 0 })
				c.Node(id).Machine().View(func(table *lease.Table) { at = time.UnixMilli(table.Get(name).Grant.GrantedAt) })
				if wrong := at.Sub(granted) - shift; wrong < -20*time.Millisecond || wrong > 20*time.Millisecond {
					t.Errorf("%s says that %s was granted %v from now, want %v", id, name, at.Sub(granted), shift)
				}
			}
			if lasted := untilFree(t, leader, name).Sub(granted); lasted < 980*time.Millisecond || lasted > 1100*time.Millisecond {
				t.Errorf("%s lasted %v, want its TTL of 1s", name, lasted)
			}
		}
		for _, id := range others(c, leader.ID()) {
			injectFault(t, c, id, faults.Fault{Kind: faults.WallShift, ShiftMillis: -3_600_000})
		}
		grantedAt("straight", 0)
		injectFault(t, c, leader.ID(), faults.Fault{Kind: faults.WallShift, ShiftMillis: 3_600_000})
		grantedAt("ahead", time.Hour)
		injectFault(t, c, leader.ID(), faults.Fault{Kind: faults.WallShift, ShiftMillis: -7_200_000})
		grantedAt("behind", -time.Hour)
		if c.Leader() != leader {
			t.Error("the leader changed, although only wall clocks were shifted")
		}
	}) // The cluster's cleanup also compares the states of all nodes and replays their logs.
}

// A node that shuts down gracefully first ends its injected faults, so that they do not delay the
// transfer of its leadership.
func TestLab_StepDown_Heals(t *testing.T) {
	inLab(t, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Leader()
		injector := c.Lab(leader.ID())
		injectFault(t, c, leader.ID(), faults.Fault{Kind: faults.Delay, DelayMillis: 100})
		injectFault(t, c, leader.ID(), faults.Fault{Kind: faults.SlowFsync, DelayMillis: 60_000})
		start := time.Now()
		c.Stop(leader.ID())
		mustAcquire(t, c.Leader(), acquire("after", "h", "1", time.Hour))
		if took := time.Since(start); took > 300*time.Millisecond {
			t.Errorf("the next leader served after %v, want at most 300ms", took)
		}
		if !injector.Empty() {
			t.Error("the stopped node still has active faults")
		}
		if _, err := injector.Begin(faults.Fault{Kind: faults.ClockStall, DurationMillis: 1}); err == nil {
			t.Error("the stopped node accepted a new fault")
		}
	})
}

// Transfer returns an error in bounded time even if Raft never responds, because Raft's main
// goroutine is blocked by a disk that hangs.
func TestLab_Transfer_WhileTheDiskHangs(t *testing.T) {
	inLab(t, func(t *testing.T, c *clustertest.Cluster) {
		old := c.Leader()
		injectFault(t, c, old.ID(), faults.Fault{Kind: faults.SlowFsync, DelayMillis: 60_000})
		go old.Acquire(t.Context(), acquire("jobs/a", "h", "1", time.Hour)) // This write blocks Raft's main goroutine.
		time.Sleep(50 * time.Millisecond)
		start := time.Now()
		if _, err := old.Transfer(t.Context(), others(c, old.ID())[0]); err == nil || time.Since(start) > 10*time.Second {
			t.Errorf("after %v, Transfer returned %v; want an error within 10s", time.Since(start), err)
		}
		c.Crash(old.ID())
		c.Start(old.ID())
	})
}

// A removed node learns of its removal from two members concurrently, while its disk is slow to save
// that fact. It must still stop with a RemovedError.
func TestLab_Removed_WithASlowDisk(t *testing.T) {
	inLab(t, func(t *testing.T, c *clustertest.Cluster) {
		away := others(c, c.Leader().ID())[0]
		c.Isolate(away)
		time.Sleep(3 * time.Second)
		mustRemove(t, c.Leader(), away)
		injectFault(t, c, away, faults.Fault{Kind: faults.SlowFsync, DelayMillis: 1000})
		c.Net.HealAll() // The disk stays slow.
		if err := awaitFailure(t, c.Node(away)); !asError(err, new(*cluster.RemovedError)) {
			t.Errorf("the removed node stopped with %v, want a RemovedError", err)
		}
		c.Close(away)
	})
}

// With the LateExpiry fault, a node that becomes the leader again proposes expiries from its earlier
// term. They end no grant. The state machine refuses them with ErrRenewed if the lease was renewed
// since, and with ErrOldTerm otherwise.
func TestLab_LateExpiry_IsRefused(t *testing.T) {
	inLab(t, func(t *testing.T, c *clustertest.Cluster) {
		old := c.Leader()
		renewed := mustAcquire(t, old, acquire("renewed", "h", "1", time.Hour))
		silent := mustAcquire(t, old, acquire("silent", "h", "1", time.Hour))
		refused := func() (why []error) {
			for _, entry := range old.Events(0, 1000).Entries {
				for _, e := range entry.Events {
					if e.Kind == lease.KindRefused {
						why = append(why, e.Cause)
					}
				}
			}
			return why
		}
		transferAwayAndBack := func() {
			mustRenew(t, transfer(t, c, others(c, old.ID())[0]), "renewed", renewed)
			transfer(t, c, old.ID())
			time.Sleep(time.Second)
		}

		transferAwayAndBack()
		if why := refused(); why != nil {
			t.Errorf("a node without the fault proposes late expiries: %v", why)
		}
		injectFault(t, c, old.ID(), faults.Fault{Kind: faults.LateExpiry})
		transferAwayAndBack()
		if why := refused(); len(why) != 2 || !slices.Contains(why, lease.ErrRenewed) || !slices.Contains(why, lease.ErrOldTerm) {
			t.Errorf("late expiries were refused with %v, want one ErrRenewed and one ErrOldTerm", why)
		}
		if token(old, "renewed") != renewed.Token || token(old, "silent") != silent.Token {
			t.Error("a late expiry has ended a grant")
		}
	})
}

// The LateProposal fault holds back the leader's expiries, here for the first 0.7 s of every 1.4 s.
// A lease therefore expires late. If the lease is renewed after the leader has decided to expire it,
// the delayed Expire entry has no effect.
func TestLab_LateProposal(t *testing.T) {
	inLab(t, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Leader()
		begun := time.Now()
		at := func(d time.Duration) { time.Sleep(time.Until(begun.Add(d))) }
		injectFault(t, c, n.ID(), faults.Fault{Kind: faults.LateProposal, DelayMillis: 700})
		g := mustAcquire(t, n, acquire("l", "h", "1", 1500*time.Millisecond))
		at(1900 * time.Millisecond)
		if token(n, "l") != g.Token {
			t.Fatal("the lease expired while the fault should have held back the expiry")
		}
		mustRenew(t, n, "l", g)
		at(2300 * time.Millisecond)
		if token(n, "l") != g.Token {
			t.Error("the late entry has ended a grant that was renewed")
		}
		at(3700 * time.Millisecond)
		if got := token(n, "l"); got != 0 {
			t.Errorf("token %d is still held after the delay, want the lease to have expired", got)
		}
	})
}
