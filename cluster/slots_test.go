package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// slotRequest returns a waiting acquire of the lease "db". With slots > 0, it requests one of that
// many shared slots, as a reader does. With 0 slots, it requests the lease exclusively, as a writer
// does.
func slotRequest(holder string, slots int) lease.Acquire {
	return lease.Acquire{Name: "db", Holder: holder, RequestID: holder, TTL: time.Hour, Wait: time.Minute, Slots: slots}
}

// queueFor sends a request and waits until it is in the queue. The channel later receives the name
// of the granted lease or slot, or the text of the error.
func queueFor(c *clustertest.Cluster, n *cluster.Node, request lease.Acquire) <-chan string {
	granted, before := make(chan string, 1), n.Status().Waiters
	go func() {
		out, err := n.Acquire(ctx, request)
		if err != nil {
			granted <- err.Error()
			return
		}
		granted <- out.Result.Lease.Name
	}()
	c.Until(request.Holder+" waits", func() bool { return n.Status().Waiters > before })
	return granted
}

func releaseGrant(t *testing.T, n *cluster.Node, name string, g *lease.Grant) {
	t.Helper()
	if _, err := n.Release(ctx, lease.Release{Name: name, Holder: g.Holder, Token: g.Token}); err != nil {
		t.Fatal(err)
	}
}

func TestSlots_EachWaitingReaderCostsOneEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		writer := mustAcquire(t, n, slotRequest("writer", 0))
		var readers []<-chan string
		for i := range 70 {
			readers = append(readers, queueFor(c, n, slotRequest(fmt.Sprint("reader", i), lease.MaxSlots)))
		}
		before := n.Applied().Index
		releaseGrant(t, n, "db", writer)
		for i, granted := range readers {
			if got, want := <-granted, lease.SlotName("db", i+1); got != want {
				t.Fatalf("reader %d got %s, want %s", i, got, want)
			}
		}
		time.Sleep(time.Second)
		if entries := n.Applied().Index - before; entries != uint64(len(readers)) {
			t.Errorf("admitting %d readers took %d entries, want one each", len(readers), entries)
		}
	})
}

func TestSlots_AWriterThatGivesUpUnblocksTheReadersBehindIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		mustAcquire(t, n, slotRequest("alice", 5))
		impatient := slotRequest("writer", 0)
		impatient.Wait = 5 * time.Second
		writer, reader := queueFor(c, n, impatient), queueFor(c, n, slotRequest("bob", 5))
		if got := <-writer; !strings.Contains(got, cluster.ErrWaitTimeout.Error()) {
			t.Errorf("the writer got %s, want a timeout", got)
		}
		if got := <-reader; got != "db~2" {
			t.Errorf("the reader got %s, want db~2", got)
		}
	})
}

func TestSlots_ANewLeaderContinuesTheAdmissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		writer := mustAcquire(t, n, slotRequest("writer", 0))
		var readers []<-chan string
		for i := range 20 {
			readers = append(readers, queueFor(c, n, slotRequest(fmt.Sprint("reader", i), 20)))
		}
		c.DelayAll(10 * time.Millisecond)
		releaseGrant(t, n, "db", writer)
		<-readers[2]
		if waiting := n.Status().Waiters; waiting < 10 {
			t.Fatalf("only %d readers are left for the next leader", waiting)
		}
		c.Crash(n.ID()) // The next leader may have finished by the time that this call returns.
		next := c.Leader()
		c.Until("all readers hold a slot", func() bool { return token(next, "db~20") != 0 })
		<-readers[19] // This request has ended with the crash.
	})
}

func TestSlots_AnExpiredSlotBlocksAWriterForItsLockDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		reader, began := slotRequest("alice", 2), time.Now()
		reader.TTL, reader.LockDelay = 2*time.Second, 3*time.Second
		mustAcquire(t, n, reader)
		mustAcquire(t, n, slotRequest("writer", 0))
		if waited := time.Since(began); waited < 5*time.Second {
			t.Errorf("the writer was granted the lease after %v, before the TTL and the lock delay had passed", waited)
		}
	})
}

func TestSlots_GaugesCountASharedLeaseOnlyByItsSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		mustAcquire(t, n, slotRequest("alice", 2))
		crashed := slotRequest("bob", 2)
		crashed.TTL, crashed.LockDelay = time.Second, 2*time.Second
		mustAcquire(t, n, crashed)
		for _, want := range []struct{ held, cooling int }{{2, 0}, {1, 1}, {1, 0}} {
			if g := n.Gauges(); g.Held != want.held || g.Cooling != want.cooling {
				t.Errorf("the gauges show %d held and %d cooling, want %d and %d", g.Held, g.Cooling, want.held, want.cooling)
			}
			time.Sleep(2 * time.Second)
		}
	})
}

func TestSlots_AListHasOnlyTheStatesThatOlderClientsKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		mustAcquire(t, n, slotRequest("alice", 2))
		page, _, err := n.Leases(ctx, cluster.LeaseQuery{Limit: 1}, cluster.Linearizable)
		if err != nil || len(page.Leases) != 1 || page.Leases[0].Name != "db~1" || page.Next != "" {
			t.Errorf("the list is %+v with the error %v, want only db~1", page, err)
		}
	})
}

func TestSlots_AReclaimWithATokenReplacesOnlyThatSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		request := slotRequest("alice", 2)
		first := mustAcquire(t, n, request)
		request.RequestID = "second"
		second := mustAcquire(t, n, request)
		request.RequestID, request.Reclaim, request.ReclaimToken, request.Wait = "third", true, second.Token, 0
		third := mustAcquire(t, n, request)
		if token(n, "db~1") != first.Token || token(n, "db~2") != third.Token {
			t.Errorf("the slots have the tokens %d and %d, want %d and %d", token(n, "db~1"), token(n, "db~2"), first.Token, third.Token)
		}
		request.RequestID = "late"
		if _, err := n.Acquire(ctx, request); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("a reclaim of an ended grant returned %v, want %v", err, lease.ErrHeld)
		}
	})
}

func TestSlots_CountTowardTheLimitOfLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.MaxLeases = 2 }}).Leader()
		other := mustAcquire(t, n, acquire("other", "bob", "1", time.Hour))
		expectLimit(t, n, slotRequest("alice", 5), "too_many_leases", "")
		releaseGrant(t, n, "other", other)
		mustAcquire(t, n, slotRequest("alice", 5))
		expectLimit(t, n, slotRequest("bob", 5), "too_many_leases", "")
	})
}

func TestSlots_WaitersCannotExceedTheLimitOfLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.MaxLeases = 4 }})
		n := c.Leader()
		writer := mustAcquire(t, n, slotRequest("writer", 0))
		var readers []<-chan string
		for i := range 3 {
			readers = append(readers, queueFor(c, n, slotRequest(fmt.Sprint("reader", i), lease.MaxSlots)))
		}
		expectLimit(t, n, slotRequest("late", lease.MaxSlots), "too_many_leases", "reserved for waiters")
		expectLimit(t, n, acquire("other", "bob", "1", time.Hour), "too_many_leases", "")
		releaseGrant(t, n, "db", writer)
		for i, granted := range readers {
			if got, want := <-granted, lease.SlotName("db", i+1); got != want {
				t.Errorf("reader %d got %s, want %s", i, got, want)
			}
		}
	})
}

func TestSlots_WaitersForAFullSemaphoreNeedNoRoomForLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.MaxLeases = 2 }})
		n := c.Leader()
		holder := mustAcquire(t, n, slotRequest("alice", 1))
		first, second := queueFor(c, n, slotRequest("bob", 1)), queueFor(c, n, slotRequest("carol", 1))
		releaseGrant(t, n, "db~1", holder)
		if got := <-first; got != "db~1" {
			t.Errorf("the first waiter got %s, want db~1", got)
		}
		<-second // Its wait times out.
	})
}

func expectLimit(t *testing.T, n *cluster.Node, request lease.Acquire, code, detail string) {
	t.Helper()
	before := n.Status().LastIndex
	_, err := n.Acquire(ctx, request)
	if limit, ok := errors.AsType[*cluster.LimitError](err); !ok || limit.Code != code || !strings.Contains(limit.Detail, detail) {
		t.Fatalf("the acquire returned %v, want %s with %q", err, code, detail)
	}
	if n.Status().LastIndex != before {
		t.Fatal("the refused request has entered the log")
	}
}

// Slots need level 2 of the log format. The leader refuses the first slot until every member has
// reported that it supports that level. Afterwards, a node of an older version cannot join.
func TestUpgradeGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := map[string]bool{"n3": true, "n4": true}
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if old[cfg.ID] {
				cfg.ReportLevel(1)
			}
		}})
		n := transfer(t, c, "n1")
		mustAcquire(t, n, acquire("other", "bob", "1", time.Hour))
		expectLimit(t, n, slotRequest("alice", 2), cluster.NotUpgraded, "n3 runs an older version")

		c.Stop("n3")
		expectLimit(t, n, slotRequest("alice", 2), cluster.NotUpgraded, "n3 does not respond")

		old["n3"] = false
		c.Start("n3")
		time.Sleep(time.Second)
		mustAcquire(t, c.Leader(), slotRequest("alice", 2))

		c.Crash("n3") // From now on, a member that is down blocks nothing.
		for _, id := range []string{"n1", "n2"} {
			c.Crash(id)
			c.Start(id)
		}
		mustAcquire(t, c.Leader(), slotRequest("bob", 2))

		c.Start("n3")
		c.Add("n4")
		joiner := c.Start("n4")
		c.Until("n4 is refused", func() bool { return strings.Contains(joiner.Status().Waiting, "n4 supports only level 1") })
		c.Stop("n4")
	})
}
