package expiry

import (
	"testing"
	"testing/synctest"
	"time"

	"leasehold/lease"
)

// A response is built from the result of one entry, after later entries may have been applied.
func TestKeeper_Remaining_AfterLaterEntries(t *testing.T) {
	const token = 101 // the first index of the harness
	for _, tc := range []struct {
		name  string
		later lease.Command
		want  time.Duration
	}{
		{"refused acquire", lease.Acquire{Name: "l", Holder: "b", RequestID: "q", TTL: time.Hour}, 59 * time.Second},
		{"release", lease.Release{Name: "l", Holder: "h", Token: token}, 0},
		{"revoke with a lock delay", lease.Revoke{Name: "l", Token: token, Reason: "test"}, 0},
		{"next grant", lease.Acquire{Name: "l", Holder: "h", RequestID: "q", TTL: time.Hour, Reclaim: true}, 0},
		{"shorter TTL", lease.Renew{Name: "l", Holder: "h", Token: token, TTL: time.Second}, time.Second},
		{"longer TTL", lease.Renew{Name: "l", Holder: "h", Token: token, TTL: time.Hour}, time.Minute},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newHarness(t)
				r := b.apply(lease.Acquire{Name: "l", Holder: "h", RequestID: "r", TTL: time.Minute, LockDelay: time.Minute})
				time.Sleep(time.Second)
				b.apply(tc.later)
				if got := b.keeper.Remaining(r.Lease); got != tc.want {
					t.Errorf("Remaining = %v, want %v", got, tc.want)
				}
			})
		})
	}
}

// A read can see an entry in the table just before the keeper observes it.
func TestKeeper_Remaining_BeforeObserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		r := b.table.Apply(lease.Entry{Index: 101, Term: harnessTerm}, lease.Acquire{Name: "l", Holder: "h", RequestID: "r", TTL: time.Minute})
		if got := b.keeper.Remaining(r.Lease); got != time.Minute {
			t.Errorf("Remaining = %v, want the full TTL", got)
		}
	})
}
