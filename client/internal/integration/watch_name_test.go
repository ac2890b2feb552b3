package integration

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// A watch of one name gives what happens to it, and nothing of names that begin with it.
func TestAPI_Watch_Name(t *testing.T) {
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
			time.Sleep(3 * time.Second) // they are renewed together, by entries that do more than one thing
			_ = leases.Release()
		}()
		kinds := make(map[string]int)
		for ev, err := range api.Watch(ctx, client.WatchOptions{Name: "x"}) {
			if err != nil {
				t.Fatalf("%v, after %v", err, kinds)
			}
			if ev.Name != "x" && ev.Kind != wire.KindLeader || ev.More {
				t.Errorf("event %+v", ev)
			}
			if kinds[ev.Kind]++; ev.Kind == wire.KindReleased {
				break
			}
		}
		if kinds[wire.KindGranted] != 1 || kinds[wire.KindRenewed] < 3 {
			t.Errorf("events %v", kinds)
		}
	})
}
