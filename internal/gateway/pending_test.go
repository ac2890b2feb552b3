package gateway

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster/clustertest"
	"leasehold/httpapi/wire"
)

func TestPending_WrongKeysDoNotKeepAWaiterAtAFrozenLeader(t *testing.T) {
	file, secret := adminKey(t)
	inWorld(t, options{keys: file}, func(w *world) {
		w.expect(200, "", "POST /v1/acquire", alice, wire.KeyHeader, secret)
		ctx, cancel := context.WithCancel(w.t.Context())
		defer cancel()
		bob := make(chan reply, 1)
		go func() { bob <- w.send(ctx, "POST /v1/acquire", bobWaits, wire.KeyHeader, secret) }()
		time.Sleep(500 * time.Millisecond)

		frozen := w.Leader().ID()
		w.Isolate(frozen)
		w.Net.Delay(clustertest.AddressOf(frozen), gatewayAddress, time.Hour)
		for range 200 {
			go w.send(ctx, "GET /v1/leases/job", "", wire.KeyHeader, "wrong")
		}
		w.Leader(w.others(frozen)...)
		elected := time.Now()
		w.check("bob's acquire", <-bob, 502, "may or may not")
		if late := time.Since(elected); late > silentAfter {
			w.t.Errorf("bob's request ended %v after the election, want at most %v", late, silentAfter)
		}
	})
}

func TestPending_NewRequestOutlivesTheNextCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDirectory(Config{Servers: []string{"old:1", "new:1"}, Logger: hclog.NewNullLogger()})
		defer d.close()
		for _, n := range d.nodes {
			n.probing = true // so that no probe corrects the directory
		}
		old := d.nodes["old:1"]
		old.status.Role, old.respondedAt = "leader", time.Now()
		d.members = []wire.Node{{ID: "old", Address: "old:1"}, {ID: "new", Address: "new:1"}}

		ctx, abandon := context.WithCancel(t.Context())
		done := d.watch(&pending{node: d.nodes["new:1"], abandon: abandon})
		d.checkPending()
		if ctx.Err() != nil {
			t.Error("the request was abandoned immediately after it was sent")
		}
		time.Sleep(2 * checkInterval)
		if ctx.Err() == nil {
			t.Errorf("the request still waits at a silent node after %v", 2*checkInterval)
		}
		done()
		time.Sleep(2 * checkInterval) // lets the checks end
	})
}
