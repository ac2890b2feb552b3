package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

var largestValue = strings.Repeat("v", lease.MaxValueLen)

func acquireLarge(name string) lease.Acquire {
	c := acquire(name, "h", "r", time.Hour)
	c.Value = largestValue
	return c
}

func renewValue(name string, token uint64, value string) lease.Renew {
	return lease.Renew{Name: name, Holder: "h", Token: token, Value: &value}
}

// limitCode returns the code of a *LimitError, "ok" for nil, and the text of any other error.
func limitCode(err error) string {
	if limit, ok := errors.AsType[*cluster.LimitError](err); ok {
		return limit.Code
	}
	if err != nil {
		return err.Error()
	}
	return "ok"
}

func TestLimits_ConcurrentRequestsFillALimitExactly(t *testing.T) {
	const requests, room = 40, 10
	for _, tt := range []struct {
		name, code string
		configure  func(*cluster.Config)
		request    func(n *cluster.Node, name string) (cluster.Outcome, error)
	}{
		{
			"leases", "too_many_leases", func(cfg *cluster.Config) { cfg.MaxLeases = room },
			func(n *cluster.Node, name string) (cluster.Outcome, error) { return n.Acquire(ctx, acquireLarge(name)) },
		},
		{
			"registers", "too_many_registers", func(cfg *cluster.Config) { cfg.MaxRegisters = room },
			func(n *cluster.Node, name string) (cluster.Outcome, error) {
				return n.Write(ctx, write(name, "v", 0, ""))
			},
		},
		{
			"waiters", "too_many_waiters", func(cfg *cluster.Config) { cfg.MaxWaiters = room - 1 }, // The first request becomes the holder, not a waiter.
			func(n *cluster.Node, holder string) (cluster.Outcome, error) {
				return n.Acquire(ctx, waitFor("a", holder, time.Second, time.Minute))
			},
		},
		{
			"bytes of leases", "quota_exceeded", func(cfg *cluster.Config) { cfg.MaxStateBytes = room * 4700 },
			func(n *cluster.Node, name string) (cluster.Outcome, error) { return n.Acquire(ctx, acquireLarge(name)) },
		},
		{
			"bytes of registers", "quota_exceeded", func(cfg *cluster.Config) { cfg.MaxStateBytes = room * 9300 },
			func(n *cluster.Node, name string) (cluster.Outcome, error) {
				return n.Write(ctx, write(name, largestValue, 0, ""))
			},
		},
		{
			"bytes of waiters", "quota_exceeded", func(cfg *cluster.Config) { cfg.MaxStateBytes = (room - 1) * 17000 },
			func(n *cluster.Node, holder string) (cluster.Outcome, error) {
				return n.Acquire(ctx, waitFor("a", holder, time.Second, time.Minute))
			},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{Configure: tt.configure})
				n := c.Leader()
				c.DelayAll(10 * time.Millisecond) // all requests arrive before the first is applied
				codes := make(chan string, requests)
				var clients sync.WaitGroup
				for i := range requests {
					clients.Go(func() {
						_, err := tt.request(n, fmt.Sprint("x", i))
						codes <- limitCode(err)
					})
				}
				clients.Wait()
				counts := map[string]int{}
				for range requests {
					counts[<-codes]++
				}
				if counts["ok"] != room || counts[tt.code] != requests-room {
					t.Errorf("got %v, want %d successes and otherwise %s", counts, room, tt.code)
				}
			})
		})
	}
}

// Each command of a batch is checked against the state that the preceding commands produce.
func TestLimits_BatchIsCheckedCommandByCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.MaxLeases, cfg.MaxStateBytes = 3, 10_000 // three leases, of which two have large values
		}}).Leader()
		a, b := mustAcquire(t, n, acquireLarge("a")).Token, mustAcquire(t, n, acquire("b", "h", "r", time.Hour)).Token
		calls := []struct {
			command lease.Command
			want    string
		}{
			{acquireLarge("c"), "ok"},
			{acquireLarge("c"), "ok"}, // a retry
			{acquire("d", "h", "r", time.Hour), "too_many_leases"},
			{renewValue("b", b, largestValue), "quota_exceeded"},
			{renewValue("a", a, ""), "ok"},
			{renewValue("b", b, largestValue), "ok"},
			{renewValue("a", a, largestValue), "quota_exceeded"},
			{lease.Release{Name: "b", Holder: "h", Token: b}, "ok"},
			{acquireLarge("d"), "ok"},
		}
		var commands []lease.Command
		for _, call := range calls {
			commands = append(commands, call.command)
		}
		before := n.Status().LastIndex
		answers, err := n.Batch(ctx, commands)
		if err != nil {
			t.Fatal(err)
		}
		for i, call := range calls {
			if got := limitCode(answers[i].Err); got != call.want {
				t.Errorf("call %d: got %s, want %s", i, got, call.want)
			}
		}
		if entries := n.Status().LastIndex - before; entries != 6 {
			t.Errorf("the batch made %d entries, want one for each of the 6 accepted calls", entries)
		}
	})
}

func TestLimits_AboveTheQuotaOnlyGrowthIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quota := int64(0)
		c := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.MaxStateBytes = quota }})
		n := c.Leader()
		a, b := mustAcquire(t, n, acquireLarge("a")).Token, mustAcquire(t, n, acquireLarge("b")).Token
		mustAcquire(t, n, acquire("expires", "h", "r", time.Minute))
		mustWrite(t, n, write("register", "old", a, ""))
		c.Crash(n.ID())
		quota = 1
		c.Start(n.ID())
		n = c.Leader()
		if g := n.Gauges(); g.MaxStateBytes != 1 || g.StateBytes < 2*lease.MaxValueLen {
			t.Fatalf("after the restart the state has %d bytes and a quota of %d, want two large leases and a quota of 1", g.StateBytes, g.MaxStateBytes)
		}

		code := func(_ cluster.Outcome, err error) string { return limitCode(err) }
		reclaim := acquireLarge("b")
		reclaim.Reclaim, reclaim.ReclaimToken, reclaim.RequestID = true, b, "s"
		for _, step := range []struct{ name, got, want string }{
			{"new lease", code(n.Acquire(ctx, acquire("new", "h", "r", time.Hour))), "quota_exceeded"},
			{"new waiter", code(n.Acquire(ctx, waitFor("a", "other", time.Hour, time.Minute))), "quota_exceeded"},
			{"new register", code(n.Write(ctx, write("new", "", 0, ""))), "quota_exceeded"},
			{"longer register value", code(n.Write(ctx, write("register", "longer", a, "a"))), "quota_exceeded"},
			{"register value of the same length", code(n.Write(ctx, write("register", "new", a, "a"))), "ok"},
			{"retry of a granted acquire", code(n.Acquire(ctx, acquireLarge("a"))), "ok"},
			{"reclaim", code(n.Acquire(ctx, reclaim)), "ok"},
			{"renewal", code(n.Renew(ctx, lease.Renew{Name: "a", Holder: "h", Token: a})), "ok"},
			{"value of the same length", code(n.Renew(ctx, renewValue("a", a, strings.ToUpper(largestValue)))), "ok"},
			{"shorter value", code(n.Renew(ctx, renewValue("a", a, "v"))), "ok"},
			{"longer value", code(n.Renew(ctx, renewValue("a", a, "vv"))), "quota_exceeded"},
			{"release", code(n.Release(ctx, lease.Release{Name: "a", Holder: "h", Token: a})), "ok"},
		} {
			if step.got != step.want {
				t.Errorf("%s: got %s, want %s", step.name, step.got, step.want)
			}
		}
		if _, err := n.Renew(ctx, renewValue("a", a, largestValue)); !errors.Is(err, lease.ErrLost) {
			t.Errorf("renewal of a released grant: got %v, want ErrLost", err)
		}
		time.Sleep(time.Minute + time.Second)
		if held := n.Status().Leases; held != 1 {
			t.Errorf("%d leases are held after the expiry, want 1", held)
		}
	})
}
