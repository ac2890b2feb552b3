package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

func TestClient_Close_ReleasesAllLeasesWithinOneTimeout(t *testing.T) {
	for _, frozen := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := newGrants()
			var closing atomic.Bool
			c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
				if closing.Load() && (frozen || !sleep(r.Context(), 200*time.Millisecond)) {
					return hang(r)
				}
				return g.RoundTrip(r)
			}}, "a:1")
			var all Leases
			for i := range 3 * releasers {
				all = append(all, mustAcquire(t, c, fmt.Sprint("x", i), AcquireOptions{}))
			}
			closing.Store(true)
			time.AfterFunc(time.Millisecond, func() {
				for _, l := range all {
					if l.Err() == nil {
						t.Errorf("%s is still held while others are being released", l.Name())
						return
					}
				}
			})
			begun := time.Now()
			err := c.Close()
			if took := time.Since(begun); took > releaseTimeout || (err != nil) != frozen {
				t.Errorf("frozen %v: Close took %v, and failed: %v", frozen, took, err != nil)
			}
		})
	}
}

// callsUnderLease are the calls that retry on behalf of a lease.
var callsUnderLease = map[string]func(*Lease) error{
	"SetValue": func(l *Lease) error { return l.SetValue(context.Background(), "v") },
	"Refresh":  func(l *Lease) error { return l.Refresh(context.Background(), time.Minute) },
	"Write":    func(l *Lease) error { _, err := l.Write(context.Background(), "r", "v"); return err },
}

func TestLease_Calls_EndWithTheLeaseOrTheClient(t *testing.T) {
	for want, end := range map[error]func(*Lease){ErrReleased: (*Lease).Drop, ErrClosed: func(l *Lease) { _ = l.client.Close() }} {
		for name, call := range callsUnderLease {
			synctest.Test(t, func(t *testing.T) {
				c, _, down := outage(t, nil)
				l := mustAcquire(t, c, "x", AcquireOptions{})
				down.Store(true)
				time.AfterFunc(time.Second, func() { end(l) })
				begun := time.Now()
				if err := call(l); !errors.Is(err, want) || time.Since(begun) != time.Second {
					t.Errorf("%s returned %v after %v, want %v after 1s", name, err, time.Since(begun), want)
				}
				time.Sleep(time.Minute)
			})
		}
	}
}

func TestLease_Write_InFlightAtTheEnd_IsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPut {
				return deaf(g)(r)
			}
			return g.RoundTrip(r)
		}}, "a:1")
		defer c.Close()
		l := mustAcquire(t, c, "x", AcquireOptions{})
		time.AfterFunc(time.Second, l.Drop)
		if _, err := l.Write(t.Context(), "r", "v"); !errors.Is(err, ErrUnknown) || !errors.Is(err, ErrReleased) {
			t.Errorf("Write returned %v", err)
		}
	})
}

func TestClient_Close_EndsTheCallsOfItsAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, down := outage(t, nil)
		down.Store(true)
		time.AfterFunc(time.Second, func() { _ = c.Close() })
		begun := time.Now()
		_, err := c.API().Acquire(t.Context(), wire.AcquireRequest{Name: "x", Holder: "h", TTLMillis: 1000, WaitMillis: 60_000})
		if !errors.Is(err, ErrClosed) || time.Since(begun) != time.Second {
			t.Errorf("Acquire returned %v after %v", err, time.Since(begun))
		}
	})
}
