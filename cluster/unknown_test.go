package cluster_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// After an unknown outcome, a client can look up what happened. The result must be final: a lookup
// must not report a request as absent if that request can still take effect.
func TestNode_LookUp_AfterAnUnknownOutcome(t *testing.T) {
	write := func(n *cluster.Node) error {
		_, err := n.Write(ctx, lease.Write{Register: "r", Value: "v"})
		return err
	}
	written := func(n *cluster.Node) (bool, error) {
		reg, _, err := n.Register(ctx, "r", cluster.Linearizable)
		return reg != nil, err
	}
	acquireLease := func(n *cluster.Node) error {
		_, err := n.Acquire(ctx, acquire("l", "h", "lost", time.Hour))
		return err
	}
	lookUp := func(q cluster.RequestQuery) func(*cluster.Node) (bool, error) {
		return func(n *cluster.Node) (bool, error) {
			known, _, err := n.Requests(ctx, q, cluster.Linearizable)
			return len(known) > 0, err
		}
	}
	for name, test := range map[string]struct {
		do   func(*cluster.Node) error
		look func(*cluster.Node) (bool, error)
	}{
		"register":                {write, written},
		"request":                 {acquireLease, lookUp(cluster.RequestQuery{ID: "lost"})},
		"request of a known name": {acquireLease, lookUp(cluster.RequestQuery{ID: "lost", Name: "l"})},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var stall atomic.Int64
				c := clustertest.Prepare(t, 3, clustertest.Options{})
				for _, id := range []string{"n1", "n2", "n3"} {
					c.Disk(id).Before = func(w clustertest.Write) error {
						if w == clustertest.WriteLog {
							time.Sleep(time.Duration(stall.Load()))
						}
						return nil
					}
					c.Start(id)
				}
				n := c.Leader()
				time.Sleep(time.Second)
				stall.Store(int64(3 * time.Second))
				if err := test.do(n); !isUnknown(err) {
					t.Fatalf("the request returned %v, want an unknown outcome", err)
				}
				stall.Store(0)
				if found, err := test.look(n); err == nil && !found {
					t.Error("the lookup found nothing, although the request can still take effect")
				} else if err != nil && !isUnavailable(err, cluster.NoQuorum) {
					t.Errorf("while the write was pending, the lookup returned %v, want no_quorum", err)
				}
				c.Until("the lookup finds the request", func() bool { found, err := test.look(n); return err == nil && found })
			})
		})
	}
}

// A write with a token above the last log index is refused without a log entry, because a register
// that accepted it would refuse every real token afterwards. A deposed leader must not call a token
// invalid, because its successor may have granted it.
func TestNode_Write_TokenOfNoGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		before := n.Status().LastIndex
		for _, token := range []uint64{before + 1, uint64(time.Now().UnixMilli()), 1<<64 - 1} {
			var field *lease.FieldError
			if _, err := n.Write(ctx, write("r", "v", token, "")); !asError(err, &field) || field.Field != "token" {
				t.Errorf("a write with token %d returned %v, want a FieldError for the token", token, err)
			}
		}
		if after := n.Status().LastIndex; after != before {
			t.Errorf("the refused writes extended the log from index %d to %d", before, after)
		}
		g := mustAcquire(t, n, acquire("l", "h", "1", time.Hour))
		mustWrite(t, n, write("r", "v", g.Token, ""))

		c.Isolate(n.ID())
		next := c.Leader(others(c, n.ID())...)
		for i := range 10 {
			g = mustAcquire(t, next, acquire(fmt.Sprint("l/", i), "h", "1", time.Hour))
		}
		if _, err := n.Write(ctx, write("r", "v", g.Token, "")); !isUnavailable(err) && !isNotLeader(err) {
			t.Errorf("the deposed leader returned %v for a token of its successor, want Unavailable or NotLeader", err)
		}
	})
}
