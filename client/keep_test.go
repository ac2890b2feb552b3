package client

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// A restarted server gives each grant its full TTL again, so Keep may succeed later than a TTL.
func TestClient_Keep_OutlastsAnOutageLongerThanTheTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			if time.Since(begun) < 3*time.Second {
				return refuse(r)
			}
			return reply(wire.Grant{Name: "x", Holder: "h", Token: 7, TTLMillis: 2000})
		}}, "a:1")
		defer c.Close()
		l, err := c.Keep(t.Context(), "x", 7)
		if err != nil || l.State() != Held {
			t.Errorf("Keep returned %v, and the lease is %v", err, l.State())
		}
	})
}
