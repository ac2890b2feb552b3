package integration

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// With Keep, one process takes over the grant of another process that has the same holder name. Keep
// fails for another holder's grant, and for a grant that has ended.
func TestClient_Keep_TakesOverOnlyALiveGrantOfItsHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		first, second := holder(t, c, "worker"), holder(t, c, "worker")
		l, err := first.Acquire(t.Context(), "x", client.AcquireOptions{TTL: 5 * time.Second, Value: "v"})
		if err != nil {
			t.Fatal(err)
		}
		kept, err := second.Keep(t.Context(), "x", l.Token())
		if err != nil || kept.Token() != l.Token() || kept.TTL() != 5*time.Second || kept.Value() != "v" {
			t.Fatalf("Keep = %v, %v; want the token, TTL and value of the grant", kept, err)
		}
		if again, err := second.Keep(t.Context(), "x", l.Token()); again != kept || err != nil {
			t.Errorf("a second Keep returned another lease or the error %v, want the same lease", err)
		}
		l.Drop()
		time.Sleep(time.Minute)
		if kept.State() != client.Held {
			t.Errorf("after a minute, the kept lease is not held; its error is %v", kept.Err())
		}
		if _, err := holder(t, c, "other").Keep(t.Context(), "x", l.Token()); !errors.Is(err, client.ErrNotHolder) {
			t.Errorf("Keep by another holder returned %v, want ErrNotHolder", err)
		}
		if err := kept.Release(); err != nil {
			t.Error(err)
		}
		if _, err := second.Keep(t.Context(), "x", l.Token()); !errors.Is(err, client.ErrLost) {
			t.Errorf("Keep after the release returned %v, want ErrLost", err)
		}
		if seen, err := api.Lease(t.Context(), "x", client.Linearizable); err != nil || seen.State != wire.StateFree {
			t.Errorf("the lease is %s (error %v), want free", seen.State, err)
		}
	})
}
