package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

func TestServer_Lease_ListsTheFrontOfItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newScene(t, 3, nil)
		node := x.cluster.Leader()
		leader, follower := x.servers[node.ID()], x.servers[x.cluster.Follower().ID()]
		ctx, cancel := context.WithCancel(t.Context())
		var waiting sync.WaitGroup
		defer waiting.Wait()
		defer cancel()
		acquire := func(name, holder string) wire.Waiter {
			waiting.Go(func() {
				node.Acquire(ctx, lease.Acquire{Name: name, Holder: holder, RequestID: "r", TTL: time.Hour, Wait: 5 * time.Minute})
			})
			time.Sleep(time.Second)
			return wire.Waiter{Holder: holder, Index: node.Applied().Index}
		}
		check := func(want []wire.Waiter, waiters int) {
			t.Helper()
			for s, target := range map[*Server]string{leader: "/v1/leases/a", follower: "/v1/leases/a?consistency=stale"} {
				w := do(t, s, "GET", target, "")
				var l wire.Lease
				err := json.Unmarshal(w.Body.Bytes(), &l)
				if err != nil || l.Waiters != waiters || (l.Queue == nil) != (want == nil) || want != nil && !slices.Equal(*l.Queue, want) {
					t.Errorf("%s: got %s, want %d waiters and the queue %v", target, w.Body, waiters, want)
				}
			}
		}

		check(nil, 0)
		first := acquire("a", "first")
		acquire("a/b", "first")
		acquire("a/b", "neighbor")
		check(nil, 0)
		var queue []wire.Waiter
		for i := 25; i > 0; i-- { // the order of the queue differs from the order of the names
			queue = append(queue, acquire("a", fmt.Sprint("w", i)))
			check(queue[:min(len(queue), 20)], len(queue))
		}
		if _, err := node.Release(ctx, lease.Release{Name: "a", Holder: "first", Token: first.Index}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		check(queue[1:21], 24)

		list := do(t, leader, "GET", "/v1/leases", "").Body.String()
		refusal := do(t, leader, "POST", "/v1/acquire", `{"name":"a","holder":"late","ttl_ms":1000}`).Body.String()
		for _, body := range []string{list, refusal} {
			if !strings.Contains(body, `"waiters":24`) || strings.Contains(body, `"queue"`) {
				t.Errorf("got %s, want the number of waiters without the queue", body)
			}
		}
	})
}
