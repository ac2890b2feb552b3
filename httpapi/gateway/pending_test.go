package gateway

import (
	"context"
	"fmt"
	"io"
	"strings"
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

const kubeWatch = "GET /apis/coordination.k8s.io/v1/namespaces/default/leases?watch=true"

// follow opens a stream. The channel receives the error that ends the stream.
func (w *world) follow(call string) <-chan error {
	w.t.Helper()
	res, err := w.open(w.t.Context(), call, "")
	if err != nil {
		w.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		defer res.Body.Close()
		_, err := io.Copy(io.Discard, res.Body)
		ended <- err
	}()
	return ended
}

// partition cuts a node off from its peers, but not from the gateway.
func partition(w *world, id string) {
	for _, other := range w.others(id) {
		w.Cut(id, other)
		w.Cut(other, id)
	}
}

func TestPending_StreamEndsOnlyAtANodeThatCannotContinueIt(t *testing.T) {
	freeze := func(w *world, id string) { w.Net.Isolate(clustertest.AddressOf(id)) }
	transfer := func(w *world, _ string) { w.expect(200, "", "POST /v1/transfer", "{}") }
	distance := func(w *world, id string) {
		transfer(w, id)
		w.Net.Delay(clustertest.AddressOf(id), gatewayAddress, 1200*time.Millisecond)
	}
	hide := func(w *world, id string) { w.Net.Cut(clustertest.AddressOf(id), gatewayAddress) }
	for _, tt := range []struct {
		name, call string
		fault      func(w *world, leader string)
		ends       bool
	}{
		{"events at a frozen leader", "GET /v1/events", freeze, true},
		{"watch at a frozen leader", kubeWatch, freeze, true},
		{"watch at a leader that has lost its peers", kubeWatch, partition, true},
		{"watch at a leader that has become a follower", kubeWatch, transfer, false},
		{"events at a leader that has lost its peers", "GET /v1/events", partition, true},
		{"watch at a distant follower", kubeWatch, distance, false},
		{"watch at a silent leader that still leads", kubeWatch, hide, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, options{}, func(w *world) {
				ended := w.follow(tt.call)
				time.Sleep(5 * time.Second)
				tt.fault(w, w.Leader().ID())
				select {
				case err := <-ended:
					if !tt.ends || err == nil {
						w.t.Errorf("the stream ended with the error %v; want an end: %t, and never one that looks complete", err, tt.ends)
					}
				case <-time.After(5 * time.Second):
					if tt.ends {
						w.t.Error("the stream is still open 5s after the fault")
					}
				}
			})
		})
	}
}

func TestPending_DownloadFromAReplacedNodeContinuesWhileItArrives(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		value := strings.Repeat("v", 4000)
		for i := range 150 { // more than the network buffers
			w.expect(200, "", fmt.Sprint("PUT /v1/registers/r", i), `{"value":"`+value+`"}`)
		}
		old := w.Leader().ID()
		w.Net.Delay(clustertest.AddressOf(old), gatewayAddress, silentAfter/2)
		res, err := w.open(w.t.Context(), "GET /v1/snapshot", "")
		if err != nil {
			w.t.Fatal(err)
		}
		defer res.Body.Close()
		// ReverseProxy's first flush must be done before the client pauses. It would wait for a mutex,
		// which stops the clock of the bubble.
		if _, err := io.CopyN(io.Discard, res.Body, 150_000); err != nil {
			w.t.Fatal(err)
		}
		partition(w, old)
		w.Leader(w.others(old)...)
		for range 10 { // the client does not read, while other requests keep the probes running
			w.send(w.t.Context(), "GET /v1/status", "")
			time.Sleep(silentAfter / 4)
		}
		began := time.Now()
		if n, err := io.Copy(io.Discard, res.Body); err != nil {
			w.t.Fatalf("the download failed after %d bytes: %v", n, err)
		}
		if took := time.Since(began); took < silentAfter {
			w.t.Errorf("the download took only %v, so the test has not made the gateway wait for the node", took)
		}
	})
}
