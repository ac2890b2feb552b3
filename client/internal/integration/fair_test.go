package integration

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// A client that makes one call at a time is not starved by a busy client that sends batches. Each of
// its calls waits for at most one other batch.
func TestAPI_SharedRequests_LeaveRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const link = 10 * time.Millisecond // between nodes, each way
		c, crowded := newCluster(t)
		c.DelayAll(link)
		lone := holder(t, c, "lone").API()
		slowest := func() (most time.Duration) {
			for i := range 20 {
				begun := time.Now()
				cycle(t, lone, fmt.Sprint("lone/", i))
				most = max(most, time.Since(begun))
				time.Sleep(3 * time.Millisecond) // start each cycle at a different point of a batch
			}
			return most
		}
		// The first calls are not measured. The client has to find the leader, and the leader has to
		// open a second connection to each follower when a heartbeat first overlaps with a write.
		slowest()
		alone := slowest()
		stop := make(chan struct{})
		var callers sync.WaitGroup
		for i := range 100 {
			callers.Go(func() {
				for n := 0; ; n++ {
					select {
					case <-stop:
						return
					default:
						cycle(t, crowded, fmt.Sprintf("crowd/%d/%d", i, n))
					}
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		underLoad := slowest()
		close(stop)
		callers.Wait()
		// The acquire and the release each wait for the batch in flight and then for their own batch.
		// Raft may send a batch in two parts, which take one round trip each.
		if alone != 2*2*link || underLoad > 4*alone {
			t.Errorf("acquire and release took %v alone and %v under load, want %v and at most four times that", alone, underLoad, 2*2*link)
		}
	})
}

func cycle(t *testing.T, api *client.API, name string) {
	g, err := api.Acquire(t.Context(), wire.AcquireRequest{Name: name, Holder: "h", TTLMillis: 60_000})
	if err == nil {
		_, err = api.Release(t.Context(), wire.ReleaseRequest{Name: name, Holder: "h", Token: g.Token})
	}
	if err != nil {
		t.Errorf("%s: %v", name, err)
	}
}
