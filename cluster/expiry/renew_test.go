package expiry

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/lease"
)

// A renewal moves the deadline exactly, even if the new deadline is very close to the old deadline.
func TestKeeper_Renew_MovesDeadlineByAnyAmount(t *testing.T) {
	const ttl, half = time.Second, time.Second / 2
	for _, shift := range []time.Duration{100 * time.Millisecond, time.Millisecond, time.Nanosecond} {
		for _, renewal := range []struct{ after, ttl time.Duration }{
			{shift, ttl},
			{ttl - shift, ttl},
			{half, half + shift},
			{half, half - shift},
		} {
			t.Run(fmt.Sprintf("%+v", renewal), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := newHarness(t)
					g := b.acquire("a", ttl)
					time.Sleep(renewal.after)
					if err := b.renew("a", g, renewal.ttl); err != nil {
						t.Fatalf("a renewal before the deadline must succeed, but was refused: %v", err)
					}
					renewed, due := b.get("a"), time.Now().Add(renewal.ttl)
					time.Sleep(10 * ttl)
					b.wantTimerToEndAt(renewed, due)
				})
			})
		}
	}
}

// A RenewMany restarts the timer of every grant that it renews, and of no other grant.
func TestKeeper_RenewMany_RestartsEachRenewedTimer(t *testing.T) {
	const none = -1
	for _, batch := range []struct{ size, refused int }{
		{1, none}, {2, none}, {3, none}, {3, 0}, {3, 1}, {3, 2}, {lease.MaxRenewals, none},
	} {
		t.Run(fmt.Sprintf("%+v", batch), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newHarness(t)
				const renewedAfter = 300 * time.Millisecond
				if batch.size == lease.MaxRenewals {
					b.logf = func(string, ...any) {}
					t.Logf("one RenewMany renews %d leases at %v", batch.size, renewedAfter)
				}
				many := lease.RenewMany{Holder: "h"}
				for i := range batch.size {
					name := fmt.Sprint("l", i+1)
					token := b.acquire(name, time.Second+time.Duration(i)*time.Millisecond).Token
					if i == batch.refused {
						token = 1
					}
					many.Renewals = append(many.Renewals, lease.Renewal{Name: name, Token: token})
				}
				time.Sleep(renewedAfter)
				results := b.apply(many).Each
				time.Sleep(10 * time.Second)
				for i, r := range results {
					due := b.begun.Add(r.Lease.Grant.TTL)
					if i != batch.refused {
						due = due.Add(renewedAfter)
					}
					b.wantTimerToEndAt(r.Lease, due)
				}
			})
		})
	}
}
