package expiry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/lease"
)

// queueAndDisconnect queues a request behind a grant and closes its connection. The Abandon is in
// flight for 100 ms.
func (b *harness) queueAndDisconnect() (ahead *lease.Grant, request lease.Acquire) {
	ahead = b.acquire("l", time.Hour)
	request = lease.Acquire{Name: "l", Holder: "b", RequestID: "q", TTL: time.Hour, Wait: time.Minute}
	conn, err := b.keeper.Connect(b.t.Context(), request)
	if err != nil {
		b.t.Fatal(err)
	}
	b.apply(request)
	conn.AcquireDone()
	b.delay = 100 * time.Millisecond
	conn.Close(HungUp)
	synctest.Wait()
	return ahead, request
}

func TestKeeper_Wait_LateAbandonLeavesTheGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		a, _ := b.queueAndDisconnect()
		b.apply(lease.Release{Name: "l", Holder: "h", Token: a.Token})
		time.Sleep(time.Minute)
		b.idle()
		if held := b.get("l"); !held.HeldBy("b", "q") || len(b.others) != 1 {
			t.Errorf("after %d Abandon entries the lease is %+v, want one entry, and b to hold it", len(b.others), held)
		}
	})
}

// If a client reconnects while its Abandon is in flight, the late Abandon must not remove its new
// position in the queue.
func TestKeeper_Wait_ReconnectWaitsForAnAbandonInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		_, request := b.queueAndDisconnect()
		soon, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if _, err := b.keeper.Connect(soon, request); err == nil {
			t.Fatal("the connection joined while an Abandon was in flight")
		}
		conn, err := b.keeper.Connect(t.Context(), request)
		if err != nil {
			t.Fatal(err)
		}
		b.apply(request)
		conn.AcquireDone()
		time.Sleep(time.Second)
		if waiters := b.get("l").Waiters; waiters != 1 {
			t.Errorf("%d requests are queued, want 1", waiters)
		}
		conn.Close(HungUp)
		time.Sleep(time.Second)
		b.idle()
	})
}

// A request is not abandoned while one of its Acquire entries is in flight. That entry could
// follow the Abandon, and queue the request again for a client that is gone.
func TestKeeper_Wait_NoAbandonBeforeAnAcquire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		b.acquire("l", time.Hour)
		request := lease.Acquire{Name: "l", Holder: "b", RequestID: "q", TTL: time.Hour, Wait: time.Minute}
		one, _ := b.keeper.Connect(t.Context(), request)
		two, _ := b.keeper.Connect(t.Context(), request)
		b.apply(request)
		one.AcquireDone()
		one.Close(HungUp)
		two.Close(HungUp)
		time.Sleep(time.Second)
		b.apply(request) // the entry of the second connection
		two.AcquireDone()
		time.Sleep(time.Second)
		if waiters := b.get("l").Waiters; waiters != 0 {
			t.Errorf("%d requests are queued for a client that is gone", waiters)
		}
		b.idle()
	})
}

// A client that has received an error may retry, so its request keeps its position for WaitGrace.
func TestKeeper_Wait_ClientMayReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		b.acquire("l", time.Hour)
		request := lease.Acquire{Name: "l", Holder: "b", RequestID: "q", TTL: time.Hour, Wait: time.Minute}
		conn, _ := b.keeper.Connect(t.Context(), request)
		b.apply(request)
		conn.AcquireDone()
		conn.Close(MayReturn)
		want := time.Now().Add(WaitGrace)
		time.Sleep(time.Minute)
		b.idle()
		if len(b.others) != 1 || !b.others[0].at.Equal(want) {
			t.Errorf("the keeper proposed %v, want one Abandon at %v", b.others, want)
		}
	})
}

// The keeper remembers a request that was never queued for exactly as long as it has a connection.
func TestKeeper_Wait_NeverQueued_LastsAsLongAsItsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		request := lease.Acquire{Name: "l", Holder: "b", RequestID: "q", TTL: time.Hour, Wait: time.Minute}
		one, _ := b.keeper.Connect(t.Context(), request)
		one.AcquireDone()
		two, _ := b.keeper.Connect(t.Context(), request)
		two.AcquireDone()
		if two.IsOnly() {
			t.Error("IsOnly is true while the request has two connections")
		}
		one.Close(HungUp)
		if !two.IsOnly() {
			t.Error("IsOnly is false after the other connection has closed")
		}
		two.Close(HungUp)
		b.idle()
	})
}

// idle fails the test if the keeper still remembers a request.
func (b *harness) idle() {
	b.t.Helper()
	synctest.Wait()
	b.keeper.mu.Lock()
	defer b.keeper.mu.Unlock()
	if len(b.keeper.waits) != 0 || b.keeper.deadlines.Len() != len(b.keeper.leases) {
		b.t.Errorf("the keeper still remembers %d requests and %d deadlines", len(b.keeper.waits), b.keeper.deadlines.Len())
	}
}
