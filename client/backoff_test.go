package client

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// When one call has found the new leader, the others do not sit out their backoffs.
func TestAPI_NewLeader_EndsBackoffs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, elected := newGrants(), time.Now().Add(2*time.Second)
		var found atomic.Pointer[time.Time]
		api := network{"a:1": refuse, "b:1": func(r *http.Request) (*http.Response, error) {
			if time.Now().Before(elected) {
				return refuse(r)
			}
			found.CompareAndSwap(nil, new(time.Now()))
			return g.RoundTrip(r)
		}}.client(t, Config{Servers: []string{"a:1", "b:1"}})
		acquireMany(t, api, 50)
		if took := time.Since(*found.Load()); took > searchGrace {
			t.Errorf("the last call was answered %v after the first", took)
		}
	})
}

// A call that the new leader cannot serve either goes on backing off.
func TestPauses_EndEarlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newLeader := make(chan struct{})
		close(newLeader)
		pause, begun := pauses{newLeader}, time.Now()
		pause.after(t.Context(), 10)
		pause.after(t.Context(), 10)
		if took := time.Since(begun); took < maxBackoff/2 || took >= maxBackoff {
			t.Errorf("two pauses took %v, want the time of one", took)
		}
	})
}
