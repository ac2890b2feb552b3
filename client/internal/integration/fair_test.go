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

// A client that makes one call at a time waits for one batch of a crowded one at most.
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
				time.Sleep(3 * time.Millisecond) // at another moment of a batch each time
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
		beside := slowest()
		close(stop)
		callers.Wait()
		// Each of the two calls has to wait for the batch under way, and for its own. Raft may
		// send a batch in two parts, a round trip each.
		if alone != 2*2*link || beside > 4*alone {
			t.Errorf("acquire and release took %v, and beside a crowd %v", alone, beside)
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
