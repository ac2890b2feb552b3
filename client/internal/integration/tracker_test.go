package integration

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// When a request shortens the TTL of a held lease, the holder must still give up before the server
// expires the grant. The lease adopts the new TTL immediately if its own client made the request, and
// otherwise with its next renewal.
func TestLease_Deadline_FollowsTheTTLOfTheServer(t *testing.T) {
	for _, tt := range []struct {
		by        string
		ttl, next time.Duration // the initial TTL, and the time until the lease must know the new TTL
	}{{"a", 30 * time.Second, 0}, {"elsewhere", 4 * time.Second, 1400 * time.Millisecond}} {
		synctest.Test(t, func(t *testing.T) {
			c, api := newCluster(t)
			a := holder(t, c, "a")
			l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{TTL: tt.ttl})
			if err != nil {
				t.Fatal(err)
			}
			if tt.by == "a" {
				api = a.API()
			}
			const short = 2 * time.Second
			if _, err := api.Renew(t.Context(), wire.RenewRequest{Name: "x", Holder: "a", Token: l.Token(), TTLMillis: short.Milliseconds()}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(tt.next)
			if l.TTL() != short || time.Until(l.Deadline()) > short || l.State() != client.Held {
				t.Fatalf("changed by %s: the lease has a TTL of %v and is %v with %v left, want 2s and held", tt.by, l.TTL(), l.State(), time.Until(l.Deadline()))
			}
			time.Sleep(5 * short) // the client must now renew more often
			if l.State() != client.Held {
				t.Fatalf("changed by %s: after five TTLs, the lease is not held; its error is %v", tt.by, l.Err())
			}
			c.Net.Crash("a:1")
			b, err := holder(t, c, "b").Acquire(t.Context(), "x", client.AcquireOptions{Wait: time.Minute})
			if err != nil || l.State() != client.Lost {
				t.Errorf("changed by %s: the next holder got %v while the first lease is %v, want a grant and lost", tt.by, err, l.State())
			}
			_ = b.Release()
		})
	}
}

// A lease ends immediately when another call of its client ends the grant, or reveals a newer grant.
func TestLease_EndsWhenAnotherCallRevealsItsEnd(t *testing.T) {
	for name, tt := range map[string]struct {
		do    func(*testing.T, *client.Client, *client.Lease, *client.API) error
		state client.State
		how   string
	}{
		"reclaimed": {func(t *testing.T, a *client.Client, _ *client.Lease, _ *client.API) error {
			l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{Reclaim: true})
			if err == nil && l.State() != client.Held {
				t.Errorf("the new lease is %v, want held", l.State())
			}
			return err
		}, client.Lost, "reclaimed"},
		"revoked": {func(t *testing.T, a *client.Client, l *client.Lease, _ *client.API) error {
			_, err := a.API().Revoke(t.Context(), wire.RevokeRequest{Name: "x", Token: l.Token(), Reason: "test"})
			return err
		}, client.Lost, "revoked"},
		"released": {func(t *testing.T, a *client.Client, l *client.Lease, _ *client.API) error {
			_, err := a.API().Release(t.Context(), wire.ReleaseRequest{Name: "x", Holder: "a", Token: l.Token()})
			return err
		}, client.Released, ""},
		"refused": {func(t *testing.T, a *client.Client, l *client.Lease, api *client.API) error {
			replace(t, api, l)
			if _, err := a.Acquire(t.Context(), "x", client.AcquireOptions{}); !errors.Is(err, client.ErrHeld) {
				return err
			}
			return nil
		}, client.Lost, ""},
		"read": {func(t *testing.T, a *client.Client, l *client.Lease, api *client.API) error {
			replace(t, api, l)
			_, err := a.API().Lease(t.Context(), "x", client.Linearizable)
			return err
		}, client.Lost, ""},
		"listed": {func(t *testing.T, a *client.Client, l *client.Lease, api *client.API) error {
			replace(t, api, l)
			_, err := a.API().Leases(t.Context(), client.LeasesQuery{})
			return err
		}, client.Lost, ""},
		"request looked up": {func(t *testing.T, a *client.Client, l *client.Lease, api *client.API) error {
			_, err := a.API().Requests(t.Context(), replace(t, api, l), "x")
			return err
		}, client.Lost, ""},
		"write refused": {func(t *testing.T, a *client.Client, l *client.Lease, api *client.API) error {
			replace(t, api, l)
			if _, err := a.API().PutRegister(t.Context(), "r", wire.WriteRequest{Lease: "x", Token: l.Token()}); !errors.Is(err, client.ErrStaleToken) {
				return err
			}
			return nil
		}, client.Lost, "revoked"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, api := newCluster(t)
				a := holder(t, c, "a")
				l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Minute})
				if err != nil {
					t.Fatal(err)
				}
				begun := time.Now()
				if err := tt.do(t, a, l, api); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(begun); took > time.Second {
					t.Fatalf("inconclusive: the call took %v, want at most 1s", took)
				}
				lost, _ := errors.AsType[*client.LostError](l.Err())
				if l.State() != tt.state || tt.how != "" && (lost == nil || lost.How != tt.how || lost.Index == 0) {
					t.Errorf("the lease is %v with the error %v, want %v and the reason %q", l.State(), l.Err(), tt.state, tt.how)
				}
				select {
				case <-l.Done():
				default:
					t.Error("the lease's context has not ended")
				}
			})
		})
	}
}

// replace uses another client to revoke the grant of l and to give the lease to another holder. It
// returns the request ID of the new grant.
func replace(t *testing.T, api *client.API, l *client.Lease) string {
	t.Helper()
	if _, err := api.Revoke(t.Context(), wire.RevokeRequest{Name: "x", Token: l.Token(), Reason: "test"}); err != nil {
		t.Fatal(err)
	}
	g, err := api.Acquire(t.Context(), wire.AcquireRequest{Name: "x", Holder: "other", TTLMillis: 60_000})
	if err != nil {
		t.Fatal(err)
	}
	return g.RequestID
}
