package gateway

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/cluster/keys"
	"leasehold/faults/lab"
	"leasehold/httpapi"
)

const gatewayAddress = "127.0.0.1:8100"

// world is a cluster of real nodes with a gateway, and a client that reaches only the gateway.
type world struct {
	*clustertest.Cluster
	t    *testing.T
	http *http.Client

	mu     sync.Mutex
	dialed []string // the addresses that the gateway has contacted
}

type options struct {
	justFormed bool
	keys       *keys.File
	node       func(*cluster.Config)
	gateway    func(*Config)
}

// inWorld runs a test in a bubble, with three nodes that have elected a leader.
func inWorld(t *testing.T, opts options, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		var injector *lab.Injector // of the node that is starting
		serve := func(n *cluster.Node, l net.Listener) io.Closer {
			cfg := httpapi.DefaultConfig()
			cfg.Backend, cfg.Keys, cfg.Lab = n, opts.keys, injector
			s, err := httpapi.New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			go func() { _ = s.Serve(l) }()
			return s
		}
		w.Cluster = clustertest.Prepare(t, 3, clustertest.Options{ServeOn: serve, Lab: true, Configure: func(cfg *cluster.Config) {
			injector = cfg.Lab
			if opts.node != nil {
				opts.node(cfg)
			}
		}})
		for _, id := range []string{"n1", "n2", "n3"} {
			w.Start(id)
		}
		w.Leader()
		if !opts.justFormed {
			time.Sleep(time.Second) // lets the followers learn the cluster's ID
		}
		w.startGateway(opts.gateway)
		test(w)
	})
}

func (w *world) startGateway(configure func(*Config)) {
	host := w.Net.Host(gatewayAddress)
	cfg := Config{Servers: []string{"n1:8000", "n2:8000", "n3:8000"}, Lab: true, Logger: hclog.NewNullLogger()}
	cfg.Dial = func(ctx context.Context, _, address string) (net.Conn, error) {
		w.mu.Lock()
		w.dialed = append(w.dialed, address)
		w.mu.Unlock()
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		return host.Dial(ctx, address)
	}
	if configure != nil {
		configure(&cfg)
	}
	l, err := host.Listen(gatewayAddress)
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error)
	go func() { served <- Serve(ctx, l, cfg) }()
	client := w.Net.Host("client:1")
	w.http = &http.Client{
		Timeout:       time.Minute,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return client.Dial(ctx, gatewayAddress)
		}},
	}
	w.t.Cleanup(func() {
		stop()
		if err := <-served; err != nil {
			w.t.Errorf("Serve returned %v, want nil", err)
		}
		w.http.CloseIdleConnections()
		time.Sleep(probeTimeout) // lets the last dials end
	})
}

type reply struct {
	status int // 0 if there was no response
	header http.Header
	body   string
}

// open sends a request such as "GET /v1/status". headers holds names and values in turn.
func (w *world) open(ctx context.Context, call, body string, headers ...string) (*http.Response, error) {
	method, path, _ := strings.Cut(call, " ")
	r, err := http.NewRequestWithContext(ctx, method, "http://"+gatewayAddress+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Host = r.Header.Get("Host")
	return w.http.Do(r)
}

func (w *world) send(ctx context.Context, call, body string, headers ...string) reply {
	res, err := w.open(ctx, call, body, headers...)
	if err != nil {
		return reply{body: err.Error()}
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return reply{body: err.Error()}
	}
	return reply{res.StatusCode, res.Header, string(text)}
}

// expect sends a request, and checks the status and a part of the body of its response.
func (w *world) expect(status int, part, call, body string, headers ...string) reply {
	w.t.Helper()
	got := w.send(w.t.Context(), call, body, headers...)
	w.check(call, got, status, part)
	synctest.Wait() // lets the gateway finish its probes, and keep its connection for the next request
	return got
}

func (w *world) check(what string, got reply, status int, part string) {
	w.t.Helper()
	if got.status != status || !strings.Contains(got.body, part) {
		w.t.Fatalf("%s: got %d %s, want %d with %q", what, got.status, got.body, status, part)
	}
}

// begin sends a request in the background. Its response arrives within the client's timeout.
func (w *world) begin(ctx context.Context, call, body string) <-chan reply {
	done := make(chan reply, 1)
	go func() { done <- w.send(ctx, call, body) }()
	return done
}

// others returns the IDs of the running nodes except one.
func (w *world) others(except string) (ids []string) {
	for _, id := range w.Running() {
		if id != except {
			ids = append(ids, id)
		}
	}
	return ids
}

const (
	alice    = `{"name":"job","holder":"alice","ttl_ms":600000}`
	bobWaits = `{"name":"job","holder":"bob","ttl_ms":600000,"wait_ms":50000}`
)
