package cluster_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// setValue returns a command that renews the grant g of the lease "l" and sets its value.
func setValue(g *lease.Grant, value string) lease.Renew {
	return lease.Renew{Name: "l", Holder: g.Holder, Token: g.Token, Value: &value}
}

// setValueSince is like setValue, but the renewal is refused if g has been renewed after the index
// since.
func setValueSince(g *lease.Grant, value string, since uint64) lease.Renew {
	c := setValue(g, value)
	c.UnrenewedSince = &since
	return c
}

// expectOvertaken checks that err is a RenewedError with the index of the latest renewal of "l", and
// that the lease still has the value "new".
func expectOvertaken(t *testing.T, n *cluster.Node, err error) {
	t.Helper()
	view, _, readErr := n.Lease(ctx, "l", cluster.Linearizable)
	if readErr != nil {
		t.Fatal(readErr)
	}
	g := view.Lease.Grant
	if e, ok := errors.AsType[*cluster.RenewedError](err); !ok || e.At != g.Renewal || g.Value != "new" {
		t.Errorf("got %v and the value %q, want a refusal that names index %d and the value \"new\"", err, g.Value, g.Renewal)
	}
}

func TestConditionalRenewal_SeesEarlierEntriesOfItsBatch(t *testing.T) {
	for name, earlier := range map[string]func(*lease.Grant) lease.Command{
		"plain":       func(g *lease.Grant) lease.Command { return setValue(g, "new") },
		"conditional": func(g *lease.Grant) lease.Command { return setValueSince(g, "new", g.Token) },
		"many": func(g *lease.Grant) lease.Command {
			return lease.RenewMany{Holder: g.Holder, Renewals: []lease.Renewal{{Name: "l", Token: g.Token}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := clustertest.New(t, 3, clustertest.Options{}).Leader()
				first := acquire("l", "a", "1", time.Hour)
				first.Value = "new"
				g := mustAcquire(t, n, first)
				results, err := n.Batch(ctx, []lease.Command{earlier(g), setValueSince(g, "old", g.Token)})
				if err != nil || results[0].Err != nil {
					t.Fatalf("the batch returned %+v, %v; want its first command to succeed", results, err)
				}
				expectOvertaken(t, n, results[1].Err)
			})
		})
	}
}

func TestConditionalRenewal_IgnoresRefusedRequestsInItsBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		g := mustAcquire(t, n, acquire("l", "a", "1", time.Hour))
		results, err := n.Batch(ctx, []lease.Command{
			acquire("l", "b", "2", time.Hour),
			lease.Renew{Name: "l", Holder: "b", Token: g.Token},
			setValueSince(g, "old", 0),
			setValueSince(g, "new", g.Token),
		})
		if err != nil || results[3].Err != nil {
			t.Errorf("got %+v, %v; want the last renewal to succeed", results, err)
		}
	})
}

func TestConditionalRenewal_OfAnEndedGrantReportsTheLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 1, clustertest.Options{}).Leader()
		g := mustAcquire(t, n, acquire("l", "a", "1", time.Hour))
		both := []lease.Command{setValue(g, "new"), setValueSince(g, "old", g.Token)}
		results, err := n.Batch(ctx, append([]lease.Command{lease.Release{Name: "l", Holder: "a", Token: g.Token}}, both...))
		if err != nil || !isUnavailable(results[2].Err, cluster.NoQuorum) {
			t.Errorf("in the batch of the release: got %+v, %v; want a request to retry", results, err)
		}
		if results, err = n.Batch(ctx, both); err != nil || !errors.Is(results[1].Err, lease.ErrLost) {
			t.Errorf("afterwards: got %+v, %v; want the lease to be lost", results, err)
		}
	})
}

func TestConditionalRenewal_WaitsForAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		g := mustAcquire(t, n, acquire("l", "a", "1", time.Hour))
		c.Disk(n.ID()).SetBefore(func(clustertest.Write) error { time.Sleep(2500 * time.Millisecond); return nil })
		if _, err := n.Renew(ctx, setValue(g, "new")); !isUnknown(err) {
			t.Fatalf("got %v, want an unknown outcome", err)
		}
		c.Disk(n.ID()).SetBefore(nil)
		_, err := n.Renew(ctx, setValueSince(g, "old", g.Token))
		expectOvertaken(t, n, err)
	})
}

func TestConditionalRenewal_HoldsAcrossAChangeOfLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		old := c.Leader()
		g := mustAcquire(t, old, acquire("l", "a", "1", time.Hour))
		c.Isolate(old.ID())
		if _, err := old.Renew(ctx, setValueSince(g, "old", g.Token)); !isUnknown(err) {
			t.Fatalf("the isolated leader: got %v, want an unknown outcome", err)
		}
		next := c.Leader(others(c, old.ID())...)
		if _, err := next.Renew(ctx, setValue(g, "new")); err != nil {
			t.Fatal(err)
		}
		c.Heal()
		c.Until("the old leader has caught up", func() bool { return old.Applied() == next.Applied() })
		again := transfer(t, c, old.ID())
		_, err := again.Renew(ctx, setValueSince(g, "old", g.Token))
		expectOvertaken(t, again, err)
	})
}

func TestConditionalRenewal_IgnoresARenewalThatTheQuotaRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.MaxStateBytes = 1000 }}).Leader()
		g := mustAcquire(t, n, acquire("l", "a", "1", time.Hour))
		results, err := n.Batch(ctx, []lease.Command{setValue(g, largestValue), setValueSince(g, "", g.Token)})
		if err != nil || limitCode(results[0].Err) != "quota_exceeded" || results[1].Err != nil {
			t.Errorf("got %+v, %v; want only the first renewal to be refused", results, err)
		}
	})
}
