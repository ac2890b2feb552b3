package client

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

// grants is a fake leader that grants, renews and expires leases by the clock of the synctest bubble.
// Tests put endpoints that misbehave in front of it.
type grants struct {
	refusesBatches bool // act as a proxy that does not forward renew-many and batch

	cluster string // the cluster ID; c1 if empty

	mu       sync.Mutex // guards what follows
	held     map[string]*granted
	token    uint64
	renewals int // number of successful renewals, whether single or batched
	calls    map[string]int
	batches  []int
	shared   []int // number of calls in each request to /v1/batch
}

type granted struct {
	wire.Grant
	until time.Time // when the grant expires
}

func newGrants() *grants {
	return &grants{held: make(map[string]*granted), calls: make(map[string]int)}
}

// live returns the grant of a lease, or nil if there is no grant or it has expired.
func (g *grants) live(name string) *granted {
	if l := g.held[name]; l != nil && time.Now().Before(l.until) {
		return l
	}
	return nil
}

// until returns when the grant of a lease expires, or the zero time if there is no grant.
func (g *grants) until(name string) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	if l := g.held[name]; l != nil {
		return l.until
	}
	return time.Time{}
}

// revoke ends a grant.
func (g *grants) revoke(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.held, name)
}

func (g *grants) count(path string) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.calls[path]
}

func (g *grants) renew(name, holder string, token uint64) (*granted, wire.Problem) {
	l := g.live(name)
	if l == nil || l.Token != token {
		return nil, wire.Problem{Status: 410, Code: "lease_lost", Detail: "it ended", How: "expired", Index: 99}
	}
	if l.Holder != holder {
		return nil, wire.Problem{Status: 409, Code: "not_holder"}
	}
	g.renewals++
	l.until = time.Now().Add(time.Duration(l.TTLMillis) * time.Millisecond)
	return l, wire.Problem{}
}

// RoundTrip responds as the leader does.
func (g *grants) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return reply(g.answer(r.Method, r.URL.Path, body))
}

func (g *grants) answer(method, path string, body []byte) any {
	g.calls[path]++
	switch path {
	case "/v1/batch":
		if g.refusesBatches {
			return wire.Problem{Status: 404, Code: "not_found"}
		}
		var batch struct{ Calls []map[string]json.RawMessage }
		_ = json.Unmarshal(body, &batch)
		g.shared = append(g.shared, len(batch.Calls))
		var results []map[string]any
		for _, one := range batch.Calls {
			for call, body := range one {
				a := g.answer(method, "/v1/"+call, body)
				if _, refused := a.(wire.Problem); refused {
					call = "problem"
				}
				results = append(results, map[string]any{call: a})
			}
		}
		return map[string]any{"results": results}
	case "/v1/acquire":
		var a wire.AcquireRequest
		_ = json.Unmarshal(body, &a)
		if l := g.live(a.Name); l != nil {
			if l.RequestID != a.RequestID || l.Holder != a.Holder {
				return wire.Problem{Status: 409, Code: "held", Lease: &wire.Lease{Name: a.Name, Holder: l.Holder, Token: l.Token, RequestID: l.RequestID}}
			}
			return l.Grant
		}
		g.token++
		l := &granted{Grant: wire.Grant{
			Name: a.Name, Holder: a.Holder, RequestID: a.RequestID, TTLMillis: a.TTLMillis, Token: g.token, Generation: g.token, ClusterID: cmp.Or(g.cluster, "c1"),
		}, until: time.Now().Add(time.Duration(a.TTLMillis) * time.Millisecond)}
		g.held[a.Name] = l
		return l.Grant
	case "/v1/renew":
		var a wire.RenewRequest
		_ = json.Unmarshal(body, &a)
		l, problem := g.renew(a.Name, a.Holder, a.Token)
		if l == nil {
			return problem
		}
		return l.Grant
	case "/v1/renew-many":
		var a wire.RenewManyRequest
		_ = json.Unmarshal(body, &a)
		if g.refusesBatches {
			return wire.Problem{Status: 404, Code: "not_found"}
		}
		if len(body) > 64<<10 || len(a.Renewals) > 512 {
			return wire.Problem{Status: 413, Code: "body_too_large"}
		}
		g.batches = append(g.batches, len(a.Renewals))
		var many wire.RenewMany
		for _, one := range a.Renewals {
			l, problem := g.renew(one.Name, a.Holder, one.Token)
			many.Results = append(many.Results, wire.RenewResult{
				Name: one.Name, Token: one.Token, Renewed: l != nil, Code: problem.Code, Detail: problem.Detail, How: problem.How, Index: problem.Index,
			})
		}
		return many
	case "/v1/release":
		var a wire.ReleaseRequest
		_ = json.Unmarshal(body, &a)
		if l := g.live(a.Name); l == nil || l.Token != a.Token {
			return wire.Problem{Status: 410, Code: "lease_lost", How: "expired"}
		}
		delete(g.held, a.Name)
		return wire.Release{Name: a.Name, Token: a.Token}
	case "/v1/status":
		return wire.Status{Role: "leader", Term: 1, ClusterID: cmp.Or(g.cluster, "c1")}
	}
	if name, is := strings.CutPrefix(path, "/v1/registers/"); is && method == http.MethodPut {
		return wire.Write{Name: name, Index: 1}
	}
	if id, is := strings.CutPrefix(path, "/v1/requests/"); is {
		known := []wire.Request{}
		for name, l := range g.held {
			if l.RequestID == id && g.live(name) != nil {
				known = append(known, wire.Request{Name: name, Holder: l.Holder, State: "granted", Token: l.Token})
			}
		}
		return known
	}
	name := strings.TrimPrefix(path, "/v1/leases/")
	l := wire.Lease{Name: name, State: "free"}
	if live := g.live(name); live != nil {
		l.State, l.Holder, l.Token, l.RequestID = "held", live.Holder, live.Token, live.RequestID
	}
	return l
}

func reply(body any) (*http.Response, error) {
	status := http.StatusOK
	if p, ok := body.(wire.Problem); ok {
		status = p.Status
	}
	data, _ := json.Marshal(body)
	return &http.Response{StatusCode: status, Body: io.NopCloser(bytes.NewReader(data))}, nil
}

// endpoint is one server of a network. The functions below return endpoints that misbehave.
type endpoint = func(*http.Request) (*http.Response, error)

// hangs accepts requests and never responds.
func hangs(*grants) endpoint { return hang }

// resets breaks the connection without executing the request.
func resets(*grants) endpoint {
	return func(*http.Request) (*http.Response, error) { return nil, errors.New("connection reset by peer") }
}

// dropsResponses executes requests and never responds.
func dropsResponses(g *grants) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		_, _ = g.RoundTrip(r)
		return hang(r)
	}
}

// fails responds to every request with 502, like a proxy whose backend is down.
func fails(*grants) endpoint {
	return func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: 502, Body: io.NopCloser(strings.NewReader("bad gateway"))}, nil
	}
}

// clientOf returns a client with the holder "h" that reaches the endpoints and is configured with the
// given servers.
func clientOf(t *testing.T, endpoints map[string]endpoint, servers ...string) *Client {
	t.Helper()
	c, err := New(Config{Servers: servers, Holder: "h", HTTPClient: &http.Client{Transport: network(endpoints)}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}
