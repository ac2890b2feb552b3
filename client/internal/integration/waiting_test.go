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

// However a lease is not to be had, the error is ErrNotAcquired and tells who has it.
func TestClient_Acquire_NotAcquired(t *testing.T) {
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
				t.Errorf("wait %v, timeout %v: %v", tt.wait, tt.timeout, err)
			}
			if took := time.Since(begun); took > 2100*time.Millisecond {
				t.Errorf("wait %v, timeout %v: it took %v", tt.wait, tt.timeout, took)
			}
		}
		c.Isolate("n1")
		c.Isolate("n2")
		if _, err := b.Acquire(t.Context(), "y", client.AcquireOptions{}); err == nil || errors.Is(err, client.ErrNotAcquired) {
			t.Errorf("without a quorum: %v", err)
		}
		c.Net.HealAll()
	})
}

// Work under a lease that waits for this very lease would wait for ever, and is told so.
// Goroutines of one client that have no more than the client in common take turns.
func TestClient_Acquire_WaitsForItself(t *testing.T) {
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
				t.Errorf("after %v: %v", time.Since(begun), err)
			}
		}
		time.AfterFunc(time.Minute, func() { _ = l.Release() })
		next, err := a.Acquire(t.Context(), "x", client.AcquireOptions{Wait: client.Forever})
		if err != nil || time.Since(begun) < time.Minute {
			t.Errorf("after %v: %v", time.Since(begun), err)
		}
		_, _ = next.Release(), other.Release()
	})
}

// Once a release has found that the lease had been lost before, everything says so.
func TestLease_Release_AfterARevoke_OneAccount(t *testing.T) {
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
				t.Errorf("%v", err)
			}
		}
		if l.State() != client.Lost || l.Context().Err() == nil {
			t.Errorf("it is %v", l.State())
		}
	})
}

// An option that is refused is a FieldError, whoever refuses it, and what comes with the
// error can be released.
func TestClient_Acquire_FieldError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		a := holder(t, c, "a")
		for field, try := range map[string]struct {
			name string
			o    client.AcquireOptions
		}{
			"TTL":    {"x", client.AcquireOptions{TTL: -1}},
			"ttl_ms": {"x", client.AcquireOptions{TTL: time.Millisecond}},
			"name":   {"no spaces", client.AcquireOptions{}},
		} {
			l, err := a.Acquire(t.Context(), try.name, try.o)
			refused, ok := errors.AsType[*client.FieldError](err)
			if !ok || refused.Field != field || refused.Detail == "" || strings.HasPrefix(refused.Detail, field) {
				t.Errorf("%s: %v", field, err)
			}
			l.Drop()
			if err := l.Release(); err != nil {
				t.Error(err)
			}
		}
	})
}
