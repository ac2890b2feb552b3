package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// A process that was paused notices the loss before it does anything else, also
// when no timer has fired yet.
func TestLease_Err_LooksAtTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		c := holding(t, map[string]endpoint{"a:1": g.RoundTrip}, "a:1")
		l := newLease(c, t.Context(), granted{}.Grant, time.Second, time.Now()) // nobody renews it and no timer runs
		if l.State() != Held {
			t.Error(l.State())
		}
		time.Sleep(600 * time.Millisecond)
		if l.State() != Uncertain || l.Err() != nil {
			t.Error(l.State())
		}
		time.Sleep(400*time.Millisecond - margin(time.Second))
		if err := l.Context().Err(); err == nil {
			t.Error("its context has not ended")
		}
		if _, err := l.Write(t.Context(), "r", "v"); !errors.Is(err, ErrLost) || g.count("/v1/registers/r") != 0 {
			t.Errorf("write: %v", err)
		}
		if l.State() != Lost {
			t.Error(l.State())
		}
	})
}

// Nobody waits for a release longer than the grant can last.
func TestLease_Release_NobodyAnswers(t *testing.T) {
	for ttl, most := range map[time.Duration]time.Duration{4 * time.Second: time.Second, time.Minute: releaseTimeout} {
		synctest.Test(t, func(t *testing.T) {
			g := newGrants()
			var dead atomic.Bool
			c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
				if dead.Load() {
					return hang(r)
				}
				return g.RoundTrip(r)
			}}, "a:1")
			l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: ttl})
			if err != nil {
				t.Fatal(err)
			}
			dead.Store(true)
			time.Sleep(3500 * time.Millisecond)
			begun := time.Now()
			if err := l.Release(); !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrUnknown) {
				t.Errorf("TTL %v: %v", ttl, err)
			}
			if took := time.Since(begun); took != most {
				t.Errorf("TTL %v: it took %v, want %v", ttl, took, most)
			}
		})
	}
}

// The nil Lease that comes with an error is over, and can do nothing: it does not bring a
// program down that looks at it first.
func TestLease_Nil(t *testing.T) {
	var l *Lease
	if l.State() != Lost || l.Name()+l.Holder()+l.ClusterID()+l.Value() != "" || l.TTL() != 0 || l.Deadline().After(time.Now()) || l.RenewalErr() != nil {
		t.Errorf("it is %v, %q, until %v", l.State(), l.Name(), l.Deadline())
	}
	ctx := t.Context()
	_, written := l.Write(ctx, "r", "v")
	for what, err := range map[string]error{
		"Err": l.Err(), "Context": context.Cause(l.Context()), "Write": written,
		"SetValue": l.SetValue(ctx, "v"), "Refresh": l.Refresh(ctx, time.Second),
	} {
		if !errors.Is(err, ErrNotAcquired) {
			t.Errorf("%s: %v", what, err)
		}
	}
	for what, over := range map[string]<-chan struct{}{"Done": l.Done(), "Changed": l.Changed()} {
		select {
		case <-over:
		default:
			t.Errorf("%s is open", what)
		}
	}
	if l.Drop(); l.Release() != nil {
		t.Errorf("released: %v", l.Release())
	}
	defer func() {
		if recover() == nil {
			t.Error("it has a token")
		}
	}()
	_ = l.Token()
}

// Whoever asks to keep the same grant at the same time gets the same lease, not one that ends
// the other.
func TestClient_Keep_Twice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		c := holding(t, map[string]endpoint{"a:1": takes(time.Millisecond, g)}, "a:1")
		defer c.Close()
		grant, err := c.API().Acquire(t.Context(), wire.AcquireRequest{Name: "x", Holder: "h", TTLMillis: 10_000})
		if err != nil {
			t.Fatal(err)
		}
		var kept [2]*Lease
		var all sync.WaitGroup
		for i := range kept {
			all.Go(func() {
				var err error
				if kept[i], err = c.Keep(t.Context(), "x", grant.Token); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if kept[0] != kept[1] || kept[0].State() != Held {
			t.Errorf("one is %v, the other %v", kept[0].State(), kept[1].State())
		}
	})
}

// The tokens of a cluster that was created anew begin low. They are not older than those of the
// cluster before it.
func TestClient_Acquire_ClusterCreatedAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := grantsOf("c1")
		g.token = 5000
		c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) { return of(g.cluster, g.RoundTrip)(r) }}, "a:1")
		defer c.Close()
		old, err := c.Acquire(t.Context(), "x", AcquireOptions{})
		if err != nil {
			t.Fatal(err)
		}
		g = grantsOf("c2")
		l, err := c.Acquire(t.Context(), "x", AcquireOptions{})
		if err != nil || l.State() != Held || old.State() != Lost {
			t.Errorf("%v; the new one is %v, the old one %v", err, l.State(), old.State())
		}
	})
}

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
			for i := range 3 * maxConcurrentReleases {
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
