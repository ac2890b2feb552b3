package client

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// Negative durations are refused by name, and nothing is sent. Above all, a wait that has
// just run out is not taken for Forever.
func TestClient_Acquire_RefusesTimes(t *testing.T) {
	c, err := New(Config{Servers: []string{dead(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, tt := range []struct {
		field   string
		options AcquireOptions
	}{
		{"Wait", AcquireOptions{Wait: -time.Second}},
		{"Wait", AcquireOptions{Wait: -2}},
		{"TTL", AcquireOptions{TTL: -time.Second}},
		{"LockDelay", AcquireOptions{LockDelay: -1}},
	} {
		_, err := c.Acquire(t.Context(), "a", tt.options)
		if refused, ok := err.(*lease.FieldError); !ok || refused.Field != tt.field {
			t.Errorf("%+v: %v, want a refusal of %s", tt.options, err, tt.field)
		}
		err = c.Elect(t.Context(), "a", ElectOptions{AcquireOptions: tt.options}, func(context.Context, *Lease) error { return nil })
		if refused, ok := err.(*lease.FieldError); !ok || refused.Field != tt.field {
			t.Errorf("elect with %+v: %v, want a refusal of %s", tt.options, err, tt.field)
		}
	}
	if err := c.Elect(t.Context(), "a", ElectOptions{}, nil); err == nil {
		t.Error("nobody to lead, and no error")
	}
}

func TestClient_Durations_AreRoundedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent wire.AcquireRequest
		c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPost {
				_ = json.NewDecoder(r.Body).Decode(&sent)
			}
			return reply(wire.Grant{Name: "x", Holder: "h", Token: 1, TTLMillis: sent.TTLMillis})
		}}, "a:1")
		defer c.Close()
		l := mustAcquire(t, c, "x", AcquireOptions{TTL: time.Second / 3, Wait: time.Second + 1, LockDelay: 1})
		if sent.TTLMillis != 334 || sent.WaitMillis != 1001 || sent.LockDelayMillis != 1 || l.TTL() != 334*time.Millisecond {
			t.Errorf("sent %+v, and the lease counts %v", sent, l.TTL())
		}
		if err := l.Refresh(t.Context(), 2*time.Second/3); err != nil || sent.TTLMillis != 667 || l.TTL() != 667*time.Millisecond {
			t.Errorf("Refresh returned %v and sent %d ms, and the lease counts %v", err, sent.TTLMillis, l.TTL())
		}
		if longest := roundUp(math.MaxInt64); longest < longestAttempt {
			t.Errorf("the longest duration is rounded to %v", longest)
		}
	})
}

func TestLease_Refresh_ImpossibleTTL_KeepsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := outage(t, nil)
		l := mustAcquire(t, c, "x", AcquireOptions{})
		for _, ttl := range []time.Duration{-time.Second, 10 * time.Millisecond, 11 * time.Millisecond} {
			_, viaAPI := c.API().Renew(t.Context(), wire.RenewRequest{Name: "x", Holder: "h", Token: l.Token(), TTLMillis: ttl.Milliseconds()})
			for _, err := range []error{viaAPI, l.Refresh(t.Context(), ttl)} {
				if _, refused := errors.AsType[*FieldError](err); !refused || l.State() != Held || l.TTL() != DefaultTTL {
					t.Fatalf("TTL %v: %v; the lease is %v with a TTL of %v", ttl, err, l.State(), l.TTL())
				}
			}
		}
	})
}
