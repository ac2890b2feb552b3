package client

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// asGateway marks the responses of an endpoint as those of a gateway. It responds to status requests as the
// follower n1, because the leader n2 is silent.
func asGateway(next endpoint) endpoint {
	const members = `[{"id":"n1","address":"n1:1"},{"id":"n2","address":"n2:2"}]`
	return func(r *http.Request) (*http.Response, error) {
		serve := next
		switch r.URL.Path {
		case "/v1/status":
			serve = respond(200, `{"id":"n1","address":"n1:1","role":"follower","term":1,"leader":{"id":"n2","address":"n2:2"}}`)
		case "/v1/cluster":
			serve = respond(200, `{"members":`+members+`}`)
		}
		resp, err := serve(r)
		if err == nil {
			resp.Header = http.Header{gatewayHeader: {"true"}, "X-Leasehold-Node": {"n2"}}
		}
		return resp, err
	}
}

// behindGateways returns a network in which the members' own addresses must not be contacted.
func behindGateways(t *testing.T, a, b endpoint) network {
	return network{"a:1": a, "b:2": b, "n1:1": forbidden(t), "n2:2": forbidden(t)}
}

func TestGateway_PassesRequestsForOneMember(t *testing.T) {
	for _, tc := range []struct{ given, server, want string }{
		{"a:1", "n2:2", "a:1/nodes/n2/v1/faults"},
		{"a:1", "a:1", "a:1/v1/faults"},
		{"a:1/nodes/n1", "a:1/nodes/n1/", "a:1/nodes/n1/v1/faults"},
		{"a:1/nodes/n1", "n2:2", "a:1/nodes/n2/v1/faults"},
		{"a:1,n2:2", "n2:2", "n2:2/v1/faults"},
		{"n2:2", "n2:2", "n2:2/nodes/n2/v1/faults"}, // the tunnel to the gateway has a member's address
	} {
		var got string
		gateway := asGateway(func(r *http.Request) (*http.Response, error) {
			got = r.URL.Host + r.URL.Path
			return respond(200, `{"peers":[{"id":"n2","address":"n2:2"}]}`)(r)
		})
		given := strings.Split(tc.given, ",")
		api := network{"a:1": gateway, "n2:2": gateway}.client(t, Config{Servers: given, DisableDiscovery: true})
		if _, err := api.Status(t.Context(), given[0]); err != nil {
			t.Fatal(err)
		}
		if _, err := api.Faults(t.Context(), tc.server); err != nil || got != tc.want {
			t.Errorf("with the servers %s, a request for %s went to %q (%v), want %s", tc.given, tc.server, got, err, tc.want)
		}
	}
}

func TestGateway_ErrorNamesTheMember(t *testing.T) {
	for _, tc := range []struct{ given, server string }{{"a:1", "n2:2"}, {"a:1/nodes/n1", "n2:2"}, {"a:1", "a:1/nodes/n2"}} {
		gateway := asGateway(respond(502, "no response"))
		api := network{"a:1": func(r *http.Request) (*http.Response, error) {
			r.URL.Path = strings.TrimPrefix(r.URL.Path, "/nodes/n1")
			return gateway(r)
		}}.client(t, Config{Servers: []string{tc.given}})
		if _, err := api.Status(t.Context(), tc.given); err != nil {
			t.Fatal(err)
		}
		if _, err := api.Faults(t.Context(), tc.server); err == nil || !strings.Contains(err.Error(), "a:1/nodes/n2: ") {
			t.Errorf("with the server %s, a request for %s returned %v, want an error that names a:1/nodes/n2", tc.given, tc.server, err)
		}
	}
}

func TestGateway_MembersAreNotDiscovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clientOf(t, behindGateways(t, asGateway(newGrants().RoundTrip), nil), "a:1")
		time.Sleep(2 * discoveryDelay)
		if _, err := c.API().Acquire(t.Context(), acquireA); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := c.api.servers.known(); !slices.Equal(got, []string{"http://a:1"}) {
			t.Errorf("the client knows the servers %v, want only the gateway", got)
		}
		if _, err := c.API().Members(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestGateway_LateRequestGoesToAnotherGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gateway := asGateway(newGrants().RoundTrip)
		var frozen atomic.Bool
		api := behindGateways(t, func(r *http.Request) (*http.Response, error) {
			if frozen.Load() {
				return hang(r)
			}
			return gateway(r)
		}, gateway).client(t, Config{Servers: []string{"a:1", "b:2"}})
		if _, err := api.Lease(t.Context(), "x", ""); err != nil {
			t.Fatal(err)
		}
		frozen.Store(true)
		begun := time.Now()
		if _, err := api.Acquire(t.Context(), acquireA); err != nil || time.Since(begun) > time.Second {
			t.Errorf("the acquire returned %v after %v, want a grant within 1s", err, time.Since(begun))
		}
	})
}

func TestGateway_RedirectInABatchReturnsToTheGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		var batches atomic.Int32
		api := behindGateways(t, asGateway(func(r *http.Request) (*http.Response, error) {
			if r.URL.Path != batchPath || batches.Add(1) > 1 {
				return takes(time.Millisecond, g)(r)
			}
			body, _ := io.ReadAll(r.Body)
			const result = `{"problem":{"status":307,"code":"not_leader","leader":{"id":"n2","address":"n2:2"}}}`
			results := slices.Repeat([]string{result}, strings.Count(string(body), `"acquire"`))
			return respond(200, `{"results":[`+strings.Join(results, ",")+`]}`)(r)
		}), nil).client(t, Config{Servers: []string{"a:1"}})
		if acquireMany(t, api, 50); batches.Load() == 0 {
			t.Error("no batch was sent")
		}
	})
}

func TestGateway_LostResponseIsAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := 0
		api := behindGateways(t, asGateway(func(r *http.Request) (*http.Response, error) {
			sent++
			return respond(502, "the response was lost")(r)
		}), asGateway(forbidden(t))).client(t, Config{Servers: []string{"a:1", "b:2"}})
		_, err := api.PutRegister(t.Context(), "x", wire.WriteRequest{})
		if !errors.Is(err, ErrUnknown) || sent != 1 {
			t.Fatalf("the write was sent %d times and returned %v, want once and ErrUnknown", sent, err)
		}
		if strings.Count(err.Error(), "a:1") != 1 {
			t.Errorf("the error %q must name the server once", err)
		}
	})
}
