package integration

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/lease"
)

// To wait longer than the server's limit, a client opens a second connection shortly before the first
// times out. The waiter keeps its position, even if the leader crashes while both connections are open.
// A waiter that is cancelled during that overlap leaves the queue.
func TestClient_LongWait_KeepsItsPosition(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates ten minutes of a cluster")
	}
	for name, crash := range map[string]bool{"stable leader": false, "failover in the overlap": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, api := newCluster(t)
				held, err := holder(t, c, "held").Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Hour})
				if err != nil {
					t.Fatal(err)
				}
				granted := make(chan string, 4)
				var waiters sync.WaitGroup
				acquire := func(ctx context.Context, name string, o client.AcquireOptions) {
					cl := holder(t, c, name)
					waiters.Go(func() {
						if l, err := cl.Acquire(ctx, "x", o); err == nil {
							granted <- name
							_ = l.Release()
						} else if ctx.Err() == nil {
							t.Errorf("%s: %v", name, err)
						}
					})
					time.Sleep(100 * time.Millisecond)
				}
				leaving, leave := context.WithCancel(t.Context())
				time.AfterFunc(lease.MaxWait-3*time.Second, leave)
				acquire(leaving, "leaves", client.AcquireOptions{Wait: client.Forever, TTL: time.Hour})
				acquire(t.Context(), "acquires", client.AcquireOptions{Wait: time.Hour, Reclaim: true})
				elector := holder(t, c, "elects")
				waiters.Go(func() {
					_ = elector.Elect(t.Context(), "x", client.ElectOptions{}, func(context.Context, *client.Lease) error {
						granted <- "elects"
						return errors.New("done")
					})
				})
				time.Sleep(time.Minute)
				acquire(t.Context(), "late", client.AcquireOptions{Wait: lease.MaxWait})
				time.Sleep(lease.MaxWait - time.Minute - 2*time.Second)
				if crash {
					c.Crash(c.Leader().ID())
				}
				time.Sleep(20 * time.Second)
				if l, err := api.Lease(t.Context(), "x", client.Linearizable); err != nil || l.Waiters != 3 {
					t.Errorf("%d requests wait, want 3: %v", l.Waiters, err)
				}
				_ = held.Release()
				waiters.Wait()
				close(granted)
				for _, want := range []string{"acquires", "elects", "late"} {
					if got := <-granted; got != want {
						t.Errorf("granted to %q, want %q", got, want)
					}
				}
			})
		})
	}
}
