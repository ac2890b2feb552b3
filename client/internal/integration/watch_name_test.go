package integration

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// A watch of the name x yields the events of x, but not the events of xy.
func TestAPI_Watch_Name_IgnoresLongerNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		a := holder(t, c, "a")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		go func() {
			time.Sleep(time.Second)
			leases, err := a.AcquireAll(ctx, []string{"x", "xy"}, client.AcquireOptions{TTL: 2 * time.Second})
			if err != nil {
				t.Error(err)
				return
			}
			time.Sleep(3 * time.Second) // the leases are renewed together, so one log entry has events of both
			_ = leases.Release()
		}()
		kinds := make(map[string]int)
		for ev, err := range api.Watch(ctx, client.WatchOptions{Name: "x"}) {
			if err != nil {
				t.Fatalf("the watch failed with %v after the events %v", err, kinds)
			}
			if ev.Name != "x" && ev.Kind != wire.KindLeader || ev.More {
				t.Errorf("got the event %+v, want only events of x or of a new leader, without More", ev)
			}
			if kinds[ev.Kind]++; ev.Kind == wire.KindReleased {
				break
			}
		}
		if kinds[wire.KindGranted] != 1 || kinds[wire.KindRenewed] < 3 {
			t.Errorf("got the events %v, want one grant and at least 3 renewals", kinds)
		}
	})
}
