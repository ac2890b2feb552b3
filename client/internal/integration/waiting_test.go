package integration

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// If another client holds the lease, the error matches ErrNotAcquired and names the holder, however the
// wait ends. The error of an outage does not match ErrNotAcquired.
func TestClient_Acquire_HeldLease_ReturnsErrNotAcquired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		a, b := holder(t, c, "a"), holder(t, c, "b")
		l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Release()
		for _, tt := range []struct {
			wait, timeout time.Duration
			is            error
		}{
			{0, time.Minute, client.ErrHeld},
			{2 * time.Second, time.Minute, client.ErrWaitTimeout},
			{client.Forever, 2 * time.Second, context.DeadlineExceeded},
			{time.Minute, 2 * time.Second, context.DeadlineExceeded},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), tt.timeout)
			begun := time.Now()
			_, err := b.Acquire(ctx, "x", client.AcquireOptions{Wait: tt.wait})
			cancel()
			refused, ok := errors.AsType[*client.Error](err)
			if !errors.Is(err, client.ErrNotAcquired) || !errors.Is(err, tt.is) || !ok || refused.Holder() != "a" {
				t.Errorf("wait %v, timeout %v: got %v, want ErrNotAcquired and %v with holder a", tt.wait, tt.timeout, err, tt.is)
			}
			if took := time.Since(begun); took > 2100*time.Millisecond {
				t.Errorf("wait %v, timeout %v: Acquire took %v, want at most 2.1s", tt.wait, tt.timeout, took)
			}
		}
		c.Isolate("n1")
		c.Isolate("n2")
		if _, err := b.Acquire(t.Context(), "y", client.AcquireOptions{}); err == nil || errors.Is(err, client.ErrNotAcquired) {
			t.Errorf("without a quorum, Acquire returned %v; want an error other than ErrNotAcquired", err)
		}
		c.Net.HealAll()
	})
}

// Waiting for a lease under the context of that same lease would deadlock, so Acquire fails
// immediately. A call of the same client with an unrelated context waits for its turn.
func TestClient_Acquire_RefusesToWaitForItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		a := holder(t, c, "a")
		l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{})
		if err != nil {
			t.Fatal(err)
		}
		other, err := a.Acquire(l.Context(), "y", client.AcquireOptions{Wait: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		for _, ctx := range []context.Context{l.Context(), other.Context()} {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			_, err := a.Acquire(ctx, "x", client.AcquireOptions{Wait: client.Forever})
			cancel()
			if !errors.Is(err, client.ErrHeld) || !strings.Contains(err.Error(), "itself") || time.Since(begun) > 0 {
				t.Errorf("Acquire under the lease's own context returned after %v with %v, want an immediate ErrHeld", time.Since(begun), err)
			}
		}
		time.AfterFunc(time.Minute, func() { _ = l.Release() })
		next, err := a.Acquire(t.Context(), "x", client.AcquireOptions{Wait: client.Forever})
		if err != nil || time.Since(begun) < time.Minute {
			t.Errorf("Acquire under an unrelated context returned after %v with %v, want a lease after 1m", time.Since(begun), err)
		}
		_, _ = next.Release(), other.Release()
	})
}

// Once a release has discovered that the lease was revoked, Release, Err, State and the context all
// report that loss.
func TestLease_Release_AfterARevoke_ReportsTheLossEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		l, err := holder(t, c, "a").Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := api.Revoke(t.Context(), wire.RevokeRequest{Name: "x", Token: l.Token(), Reason: "test"}); err != nil {
			t.Fatal(err)
		}
		for _, err := range []error{l.Release(), l.Release(), l.Err(), context.Cause(l.Context())} {
			if lost, ok := errors.AsType[*client.LostError](err); !ok || lost.How != wire.HowRevoked {
				t.Errorf("got %v, want a LostError for a revoke", err)
			}
		}
		if l.State() != client.Lost || l.Context().Err() == nil {
			t.Errorf("the lease is %v, want lost with a cancelled context", l.State())
		}
	})
}

// An invalid option causes a FieldError, whether the client or the server rejects it. Drop and Release
// are safe on the nil lease that is returned with the error.
func TestClient_Acquire_InvalidOption_ReturnsAFieldError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		a := holder(t, c, "a")
		for field, tt := range map[string]struct {
			name string
			o    client.AcquireOptions
		}{
			"TTL":    {"x", client.AcquireOptions{TTL: -1}},
			"ttl_ms": {"x", client.AcquireOptions{TTL: time.Millisecond}},
			"name":   {"no spaces", client.AcquireOptions{}},
		} {
			l, err := a.Acquire(t.Context(), tt.name, tt.o)
			refused, ok := errors.AsType[*client.FieldError](err)
			if !ok || refused.Field != field || refused.Detail == "" || strings.HasPrefix(refused.Detail, field) {
				t.Errorf("invalid %s: got %v, want a FieldError for that field whose detail does not begin with its name", field, err)
			}
			l.Drop()
			if err := l.Release(); err != nil {
				t.Error(err)
			}
		}
	})
}
