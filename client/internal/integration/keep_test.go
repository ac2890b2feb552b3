package integration

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// One process takes a grant over from another, with its token; a grant that is over, or
// that of another holder, it does not get.
func TestClient_Keep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		first, second := holder(t, c, "worker"), holder(t, c, "worker")
		l, err := first.Acquire(t.Context(), "x", client.AcquireOptions{TTL: 5 * time.Second, Value: "v"})
		if err != nil {
			t.Fatal(err)
		}
		kept, err := second.Keep(t.Context(), "x", l.Token())
		if err != nil || kept.Token() != l.Token() || kept.TTL() != 5*time.Second || kept.Value() != "v" {
			t.Fatal(kept, err)
		}
		if again, err := second.Keep(t.Context(), "x", l.Token()); again != kept || err != nil {
			t.Error("to keep it twice gave another", err)
		}
		l.Drop()
		time.Sleep(time.Minute)
		if kept.State() != client.Held {
			t.Errorf("after a minute it is %v", kept.Err())
		}
		if _, err := holder(t, c, "other").Keep(t.Context(), "x", l.Token()); !errors.Is(err, client.ErrNotHolder) {
			t.Errorf("another holder: %v", err)
		}
		if err := kept.Release(); err != nil {
			t.Error(err)
		}
		if _, err := second.Keep(t.Context(), "x", l.Token()); !errors.Is(err, client.ErrLost) {
			t.Errorf("after the release: %v", err)
		}
		if seen, err := api.Lease(t.Context(), "x", client.Linearizable); err != nil || seen.State != wire.StateFree {
			t.Errorf("it is %s, %v", seen.State, err)
		}
	})
}
