package integration

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// Callers that need overlapping sets of leases do not deadlock, in whatever order they list the names.
func TestClient_AcquireAll_NoDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		names := []string{"a", "b", "c", "d"}
		var all sync.WaitGroup
		for i := range 4 {
			cl := holder(t, c, fmt.Sprint("h", i))
			all.Go(func() {
				random := rand.New(rand.NewPCG(7, uint64(i)))
				for range 10 {
					mine := append([]string(nil), names...)
					random.Shuffle(len(mine), func(i, j int) { mine[i], mine[j] = mine[j], mine[i] })
					leases, err := cl.AcquireAll(t.Context(), mine[:3], client.AcquireOptions{Wait: 10 * time.Minute})
					if err != nil {
						t.Error(err)
						return
					}
					for i, l := range leases {
						if l.Name() != mine[i] || l.State() != client.Held {
							t.Errorf("lease %d is %s and %v, want %s and held", i, l.Name(), l.State(), mine[i])
						}
					}
					time.Sleep(100 * time.Millisecond)
					if err := leases.Release(); err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
	})
}

// If AcquireAll cannot get one lease, it keeps none. It also fails if it loses the first lease while it
// waits for the next. The context of the leases ends as soon as one of them ends.
func TestClient_AcquireAll_GetsAllLeasesOrNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		a, b := holder(t, c, "a"), holder(t, c, "b")
		taken, err := b.Acquire(t.Context(), "z", client.AcquireOptions{})
		if err != nil {
			t.Fatal(err)
		}
		expectFree := func() {
			t.Helper()
			if seen, err := api.Lease(t.Context(), "x", client.Linearizable); err != nil || seen.State != wire.StateFree {
				t.Errorf("x is %s (error %v), want free", seen.State, err)
			}
		}
		revoke := func() {
			seen, _ := api.Lease(t.Context(), "x", client.Linearizable)
			if _, err := api.Revoke(t.Context(), wire.RevokeRequest{Name: "x", Token: seen.Token, Reason: "test"}); err != nil {
				t.Error(err)
			}
		}
		if _, err := a.AcquireAll(t.Context(), []string{"z", "x"}, client.AcquireOptions{}); !errors.Is(err, client.ErrHeld) {
			t.Errorf("AcquireAll with a held lease returned %v, want ErrHeld", err)
		}
		expectFree()
		begun := time.Now()
		time.AfterFunc(time.Second, revoke)
		limited, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := a.AcquireAll(limited, []string{"z", "x"}, client.AcquireOptions{Wait: client.Forever}); !errors.Is(err, client.ErrLost) || time.Since(begun) > 10*time.Second {
			t.Errorf("AcquireAll returned after %v with %v, want ErrLost soon after the revoke of x", time.Since(begun), err)
		}
		expectFree()
		_ = taken.Release()
		both, err := a.AcquireAll(t.Context(), []string{"z", "x", "x"}, client.AcquireOptions{})
		if err != nil || both[1] != both[2] {
			t.Fatalf("AcquireAll = %v, %v; want the same lease for the repeated name", both, err)
		}
		ctx := both.Context()
		revoke()
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
			t.Error("the context of the leases has not ended a minute after the revoke")
		}
		if lost, ok := errors.AsType[*client.LostError](context.Cause(ctx)); !ok || lost.Name != "x" || ctx.Err() == nil || both[0].State() != client.Held {
			t.Errorf("the context's cause is %v and z is %v, want the loss of x and z held", context.Cause(ctx), both[0].State())
		}
		_ = both.Release()
		expectFree()
	})
}
