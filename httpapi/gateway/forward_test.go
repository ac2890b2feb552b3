package gateway

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

func TestGateway_FindsTheLeaderAfterItsOnlyServerHasCrashed(t *testing.T) {
	inWorld(t, options{justFormed: true, gateway: func(c *Config) { c.Servers = []string{"n1:8000"} }}, func(w *world) {
		w.expect(200, `"holder":"alice"`, "POST /v1/acquire", alice)
		for _, id := range []string{"n1", "n2", "n3"} {
			w.Crash(id)
			leader := w.Leader().ID()
			got := w.expect(200, `"holder":"alice"`, "GET /v1/leases/job", "")
			if from := got.header.Get(nodeHeader); from != leader {
				w.t.Errorf("after the crash of %s, %s responded, want the leader %s", id, from, leader)
			}
			w.Start(id)
			time.Sleep(5 * time.Second)
		}
	})
}

func TestGateway_DoesNotRepeatAWriteWhoseResponseWasLost(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		w.expect(200, "", "PUT /v1/registers/r", `{"value":"first"}`) // leaves a connection to reuse
		w.expect(200, "", "POST /v1/faults", `{"fault":"drop_reply","duration_ms":60000,"count":1}`)
		got := w.expect(502, "may or may not", "PUT /v1/registers/r", `{"value":"second"}`, "Idempotency-Key", "k")
		if strings.Contains(got.body, `"code"`) {
			w.t.Errorf("the response to a lost write has an error code, which would imply that the outcome is known: %s", got.body)
		}
		if got.header.Get("X-Leasehold-Not-Sent") != "" {
			w.t.Errorf("the response to a lost write says that the write was not sent")
		}
		w.expect(200, `"accepted":2`, "GET /v1/registers/r", "")
	})
}

func TestGateway_LeavesAFrozenLeaderOnceAnotherNodeLeads(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		w.expect(200, "", "POST /v1/acquire", alice)
		frozen := w.Leader().ID()
		w.Net.Isolate(clustertest.AddressOf(frozen))
		write := w.begin(w.t.Context(), "PUT /v1/registers/r", `{"value":"v"}`)
		synctest.Wait() // the write takes the open connection
		read := w.begin(w.t.Context(), "GET /v1/leases/job", "")
		w.Leader(w.others(frozen)...)
		elected := time.Now()
		w.check("the write", <-write, 502, "may or may not")
		if got := <-read; got.status != 200 && got.status != 503 {
			w.t.Errorf("the read got %d %s, want the response of another node", got.status, got.body)
		}
		if late := time.Since(elected); late > silentAfter {
			w.t.Errorf("the requests ended %v after the election, want at most %v", late, silentAfter)
		}
		w.expect(200, `"holder":"alice"`, "GET /v1/leases/job", "")
		w.expect(200, `"accepted":1`, "PUT /v1/registers/r", `{"value":"w"}`)
	})
}

func TestGateway_WaitsForALeaderThatIsOnlySlow(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		w.expect(200, "", "GET /v1/leases/job", "")
		leader := clustertest.AddressOf(w.Leader().ID())
		w.Net.Cut(leader, gatewayAddress)
		write := w.begin(w.t.Context(), "POST /v1/acquire", alice)
		synctest.Wait() // the write takes the open connection
		w.expect(200, `"role":"follower"`, "GET /v1/status", "")
		time.Sleep(10 * time.Second)
		w.Net.Heal(leader, gatewayAddress)
		w.check("the acquire", <-write, 200, `"replayed":false`)
	})
}

func TestGateway_DoesNotRepeatAReadAtASlowLeader(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		w.expect(200, "", "GET /v1/leases", "")
		const delay = 2 * time.Second
		w.Net.Delay(clustertest.AddressOf(w.Leader().ID()), gatewayAddress, delay)
		began := time.Now()
		w.expect(200, "", "GET /v1/leases", "")
		if took := time.Since(began); took > delay+probeInterval {
			w.t.Errorf("the read took %v, want the %v of its first attempt", took, delay)
		}
	})
}

func TestGateway_ReportsADefiniteFailureIfItForwardedNothing(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		w.expect(200, "", "GET /v1/leases/job", "")
		for _, id := range w.Running() {
			w.Crash(id)
		}
		time.Sleep(time.Millisecond)
		got := w.expect(503, `"code":"no_leader"`, "POST /v1/acquire", alice)
		if after := got.header.Get("Retry-After"); after != "1" {
			w.t.Errorf("Retry-After is %q, want 1", after)
		}
		w.expect(200, "<html", "GET /", "", "Accept", "text/html")
		w.expect(200, `"live":true`, "GET /livez", "")
	})
}

func TestGateway_HealthCheckNamesTheClusterFromTheStart(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		own := w.expect(200, "", "GET /livez", "")
		node := w.expect(200, "", "GET /nodes/n1/livez", "")
		for _, name := range []string{clusterHeader, lifeHeader} {
			if got, want := own.header.Get(name), node.header.Get(name); got != want {
				w.t.Errorf("%s of /livez is %q, want %q as in a node's response", name, got, want)
			}
		}
	})
}

func TestGateway_WaiterKeepsItsPositionThroughATransfer(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		got := w.expect(200, "", "POST /v1/acquire", alice)
		bob := w.begin(w.t.Context(), "POST /v1/acquire", bobWaits)
		time.Sleep(time.Second)
		w.expect(200, "", "POST /v1/transfer", "{}")
		time.Sleep(time.Second)
		w.expect(200, `"waiters":1`, "GET /v1/leases/job", "") // with a new request ID, bob would be queued twice
		time.Sleep(bodyTimeout)                                // the time limit for the body must not end the wait
		w.expect(200, "", "POST /v1/release", fmt.Sprintf(`{"name":"job","holder":"alice","token":%s}`, got.header.Get("X-Leasehold-Index")))
		w.check("bob's acquire", <-bob, 200, `"holder":"bob"`)
	})
}

func TestGateway_TransfersDoNotProlongAWait(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		w.expect(200, "", "POST /v1/acquire", alice)
		began := time.Now()
		bob := w.begin(w.t.Context(), "POST /v1/acquire", "\uFEFF"+bobWaits) // a node accepts a byte order mark
		for range 2 {
			time.Sleep(4 * time.Second)
			w.expect(200, "", "POST /v1/transfer", "{}")
		}
		w.check("bob's acquire", <-bob, 409, "wait_timeout")
		if waited := time.Since(began); waited < 50*time.Second || waited > 51*time.Second {
			w.t.Errorf("a wait of 50s took %v", waited)
		}
	})
}

func TestGateway_PassesTheDisconnectOfAWaiterOn(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		w.expect(200, "", "POST /v1/acquire", alice)
		ctx, disconnect := context.WithCancel(w.t.Context())
		w.begin(ctx, "POST /v1/acquire", bobWaits)
		time.Sleep(time.Second)
		w.expect(200, `"waiters":1`, "GET /v1/leases/job", "")
		disconnect()
		time.Sleep(time.Second)
		w.expect(200, `"waiters":0`, "GET /v1/leases/job", "")
	})
}

func TestGateway_StreamsEventsWithoutDelay(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		res, err := w.open(w.t.Context(), "GET /v1/events", "")
		if err != nil {
			w.t.Fatal(err)
		}
		defer res.Body.Close()
		w.expect(200, "", "POST /v1/acquire", alice)
		granted := time.Now()
		lines := bufio.NewScanner(res.Body)
		for !strings.Contains(lines.Text(), `"holder":"alice"`) {
			if !lines.Scan() {
				w.t.Fatalf("the stream ended without the grant: %v", lines.Err())
			}
		}
		if delay := time.Since(granted); delay > 100*time.Millisecond {
			w.t.Errorf("the event arrived %v after the grant, want immediately", delay)
		}
	})
}

func TestGateway_NeverUsesANodeThatWasSetUpAgain(t *testing.T) {
	for _, when := range []string{"before the first request", "after the first request"} {
		t.Run(when, func(t *testing.T) {
			alone := false
			configure := func(c *cluster.Config) {
				if alone {
					c.ID = "other"
					c.Founders = []cluster.Peer{{ID: c.ID, Address: c.Address}}
				}
			}
			inWorld(t, options{node: configure}, func(w *world) {
				old := w.Leader().ID()
				if when == "after the first request" {
					w.expect(200, "", "GET /v1/leases/job", "")
				}
				for _, id := range w.Running() {
					w.Crash(id)
				}
				alone = true
				w.Wipe(old)
				stranger := w.Start(old)
				w.Leader()
				w.expect(503, "nothing happened", "POST /v1/acquire", alice)
				if got := w.send(w.t.Context(), "POST /nodes/"+old+"/v1/acquire", alice); got.status < 500 {
					w.t.Errorf("an acquire for %s got %d %s, want an error of the gateway", old, got.status, got.body)
				}
				if leases := stranger.Status().Leases; leases != 0 {
					w.t.Errorf("the other cluster has %d leases, want 0", leases)
				}
				w.Crash(old)
			})
		})
	}
}

func TestGateway_FollowsNoRedirectToAnAddressThatIsNotAMember(t *testing.T) {
	inWorld(t, options{gateway: func(c *Config) { c.Servers = []string{"odd:8000"} }}, func(w *world) {
		l, err := w.Net.Host("odd:8000").Listen("odd:8000")
		if err != nil {
			w.t.Fatal(err)
		}
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/status" {
				_, _ = fmt.Fprint(w, `{"id":"odd","address":"odd:8000","cluster_id":"c"}`)
				return
			}
			http.Redirect(w, r, "http://n1:8000/v1/acquire", http.StatusTemporaryRedirect)
		})}
		go func() { _ = server.Serve(l) }()
		defer server.Close()
		w.expect(503, "does not know the new leader", "POST /v1/acquire", alice)
		w.mu.Lock()
		defer w.mu.Unlock()
		if slices.Contains(w.dialed, "n1:8000") {
			w.t.Errorf("the gateway contacted %v, want only odd:8000", w.dialed)
		}
	})
}

func TestNodes_PassesARequestToThatMember(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		leader := w.Leader().ID()
		follower := w.others(leader)[0]
		w.expect(200, `"id":"`+follower+`","address"`, "GET /nodes/"+follower+"/v1/status", "")
		got := w.expect(307, "not_leader", "GET /nodes/"+follower+"/v1/leases/a%2Bb?consistency=linearizable", "")
		want := "/v1/leases/a%2Bb?consistency=linearizable&via=" + follower
		if location := got.header.Get("Location"); location != want {
			w.t.Errorf("Location is %s, want %s", location, want)
		}
		w.expect(404, "the members are n1, n2, n3", "GET /nodes/n4/v1/status", "")
		w.Add("n4")
		w.Start("n4")
		time.Sleep(5 * time.Second)
		w.expect(200, `"id":"n4","address"`, "GET /nodes/n4/v1/status", "")
		w.Crash(follower)
		w.expect(502, "", "GET /nodes/"+follower+"/v1/status", "")
		got = w.expect(502, "was not sent", "POST /nodes/"+follower+"/v1/acquire", alice)
		if mark := got.header.Get("X-Leasehold-Not-Sent"); mark != "true" {
			w.t.Errorf("a request for a crashed member got X-Leasehold-Not-Sent: %q, want true", mark)
		}
	})
}

func TestNodes_ReachesTheLastNodeOfAClusterThatItHasNotSeenBefore(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		w.Crash("n1")
		w.Net.Isolate("n2:8000")
		w.expect(200, `"id":"n3","address"`, "GET /nodes/n3/v1/status", "")
		w.expect(200, `"id":"n3","address"`, "GET /v1/status", "")
	})
}

func TestGateway_Welcome_NamesTheAddressThatTheClientHasUsed(t *testing.T) {
	published := func(cfg *Config) { cfg.HostName, cfg.Insecure = "lab.example", true }
	inWorld(t, options{gateway: published}, func(w *world) {
		for _, call := range []string{"GET /", "GET /nodes/n2/", "GET /nodes/n2"} {
			w.expect(200, "curl -L 'http://lab.example:8110/v1/acquire'", call, "", "Host", "lab.example:8110")
			w.expect(200, "curl -L 'https://lab.example/v1/acquire'", call, "", "Host", "lab.example", "X-Forwarded-Proto", "https")
			w.expect(200, "curl -L 'http://proxy.example/v1/acquire'", call, "", "X-Forwarded-Host", "proxy.example")
		}
	})
}
