package client

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// A waiting acquire may be in flight to several servers concurrently, and each attempt sends the
// remaining wait time. The race detector checks that the attempts share no data.
func TestAPI_Acquire_ConcurrentAttemptsDoNotRace(t *testing.T) {
	for range 100 {
		synctest.Test(t, func(t *testing.T) {
			g, redirected := newGrants(), false
			silent := func(r *http.Request) (*http.Response, error) {
				if r.URL.Path != "/v1/acquire" {
					return hang(r)
				}
				time.Sleep(hedgeAfter + minQueryPause) // redirect just when a leader query finds the leader
				redirected = true
				return follows("b:2")(r)
			}
			api := network{"a:1": silent, "b:2": g.RoundTrip}.client(t, Config{Servers: []string{"a:1", "b:2"}})
			a := acquireA
			a.WaitMillis = 60_000
			if _, err := api.Acquire(t.Context(), a); err != nil {
				t.Error(err)
			}
			synctest.Wait()
			if !redirected {
				t.Error("inconclusive: the first attempt was not redirected")
			}
		})
	}
}
