package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// machines is a network of in-memory connections with a name server, for the client's own dialer.
type machines struct {
	t      *testing.T
	byIP   map[string]endpoint // packets to any other address are dropped
	lookup func(name string) (ips []string, takes time.Duration)
}

func (m machines) client(config Config) *API {
	api, err := NewAPI(config)
	if err != nil {
		m.t.Fatal(err)
	}
	m.connect(api)
	return api
}

// connect makes an API use this network.
func (m machines) connect(api *API) {
	m.t.Cleanup(func() {
		api.Close()     // ends the requests that belong to no call
		synctest.Wait() // Close ends a dial only after its request has ended
		api.Close()
	})
	api.dialer.lookupHost = func(ctx context.Context, name string) ([]string, error) {
		ips, takes := m.lookup(name)
		if !sleep(ctx, takes) {
			return nil, ctx.Err()
		}
		if ips == nil {
			return nil, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
		}
		return ips, nil
	}
	api.dialer.dialIP = func(ctx context.Context, _, address string) (net.Conn, error) {
		ip, _, _ := net.SplitHostPort(address)
		if m.byIP[ip] == nil {
			<-ctx.Done()
			return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
		}
		near, far := net.Pipe()
		server := &http.Server{Handler: handlerOf(m.byIP[ip])}
		go server.Serve(&oneConn{conn: far})
		return near, nil
	}
}

func handlerOf(e endpoint) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // only then does the server notice a closed connection
		r.Body, r.URL.Host = io.NopCloser(strings.NewReader(string(body))), r.Host
		resp, err := e(r)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		maps.Copy(w.Header(), resp.Header)
		w.WriteHeader(resp.StatusCode)
		_, _ = io.Copy(w, resp.Body)
	}
}

// oneConn is a listener that accepts one connection.
type oneConn struct{ conn net.Conn }

func (l *oneConn) Close() error   { return nil }
func (l *oneConn) Addr() net.Addr { return &net.TCPAddr{} }
func (l *oneConn) Accept() (conn net.Conn, err error) {
	if conn, l.conn = l.conn, nil; conn == nil {
		err = net.ErrClosed
	}
	return conn, err
}

func always(takes time.Duration, ips ...string) func(string) ([]string, time.Duration) {
	return func(string) ([]string, time.Duration) { return ips, takes }
}

func TestAPI_NameWithSeveralAddresses_UsesEach(t *testing.T) {
	for name, first := range map[string]endpoint{"drops packets": nil, "frozen": hang, "of another cluster": leaderOf("c2", 9)} {
		t.Run(name, func(t *testing.T) {
			forEveryKindOfCall(t, func(t *testing.T, call func(*API) (string, error)) {
				leader := leaderOf("c1", 1)
				nodes := map[string]endpoint{"10.0.0.1": first, "10.0.0.2": leader, "10.0.0.3": leader}
				api := machines{t, nodes, always(0, "10.0.0.1", "10.0.0.2", "10.0.0.3")}.client(Config{Servers: []string{"all.test:1"}})
				if got, err := call(api); got != "c1" || err != nil {
					t.Errorf("the call was served by %q (error %v), want c1", got, err)
				}
				if _, err := api.Status(t.Context(), "all.test:1"); err != nil {
					t.Errorf("Status failed: %v", err)
				}
				if got := api.Leader(); got != "" && got != "http://all.test:1" {
					t.Errorf("the leader is %q, want the host name instead of an IP address", got)
				}
			})
		})
	}
}

func TestAPI_NameWithSeveralAddresses_ReportsEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := machines{t, nil, always(0, "10.0.0.1", "10.0.0.2")}.client(Config{Servers: []string{"all.test:1"}})
		_, err := api.Lease(t.Context(), "x", "")
		if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "all.test:1 (10.0.0.1): no response in time; all.test:1 (10.0.0.2): ") {
			t.Errorf("Lease returned %v, want ErrUnavailable with a reason for each address", err)
		}
	})
}

func TestAPI_NameWithSeveralAddresses_FollowsAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var moved atomic.Bool
		leader := leaderOf("c1", 1)
		old := replaced(&moved, leader, refuse)
		lookup := func(string) ([]string, time.Duration) {
			if moved.Load() {
				return []string{"10.0.0.3", "10.0.0.4"}, 0
			}
			return []string{"10.0.0.1", "10.0.0.2"}, 0
		}
		api := machines{t, map[string]endpoint{"10.0.0.1": old, "10.0.0.2": old, "10.0.0.4": leader}, lookup}.client(Config{Servers: []string{"all.test:1"}})
		for _, now := range []bool{false, true} {
			moved.Store(now)
			if _, err := api.Lease(t.Context(), "x", ""); err != nil {
				t.Errorf("Lease failed (addresses changed: %v): %v", now, err)
			}
		}
		if known := api.servers.all(); len(known) != 2 {
			t.Errorf("the client knows %v, want only the two current addresses", known)
		}
	})
}

func TestAPI_DualStackName_SurvivesABrokenFamily(t *testing.T) {
	forEveryKindOfCall(t, func(t *testing.T, call func(*API) (string, error)) {
		m := machines{t, map[string]endpoint{"10.0.0.1": leaderOf("c1", 1)}, always(0, "2001:db8::1", "10.0.0.1")}
		if _, err := call(m.client(Config{Servers: []string{"n1.test:1"}})); err != nil {
			t.Error(err)
		}
	})
}

func TestAPI_NameWithSeveralAddresses_KeepsTheNameForTLS(t *testing.T) {
	server := httptest.NewTLSServer(handlerOf(func(r *http.Request) (*http.Response, error) {
		if r.TLS.ServerName != "example.com" || r.Host != "example.com:443" || r.Header.Get("Authorization") != "" {
			t.Errorf("the request has server name %q, host %q and header %v; want example.com and no Authorization", r.TLS.ServerName, r.Host, r.Header)
		}
		return leaderOf("c1", 1)(r)
	}))
	defer server.Close()
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AddCert(server.Certificate()) // which is valid for example.com
	api, err := NewAPI(Config{Servers: []string{"example.com:443"}, TLS: trust})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	api.dialer.lookupHost = func(context.Context, string) ([]string, error) { return []string{"10.0.0.1", "10.0.0.2"}, nil }
	var dialed sync.Map
	api.dialer.dialIP = func(ctx context.Context, network, address string) (net.Conn, error) {
		dialed.Store(address, true)
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}
	if _, err := api.Lease(t.Context(), "x", ""); err != nil {
		t.Error(err)
	}
	if _, ok := dialed.Load("10.0.0.1:443"); !ok {
		t.Error("the first address was not dialed")
	}
}

func TestAPI_Localhost_LeadsOnlyToLoopback(t *testing.T) {
	for resolved, refusal := range map[string]string{"192.0.2.1": "use 127.0.0.1", "192.0.2.1 127.0.0.1": ""} {
		synctest.Test(t, func(t *testing.T) {
			elsewhere := func(r *http.Request) (*http.Response, error) {
				t.Errorf("another machine has received a request with the header %v", r.Header)
				return leaderOf("c1", 1)(r)
			}
			lookup := func(string) ([]string, time.Duration) { return strings.Fields(resolved), 0 }
			m := machines{t, map[string]endpoint{"192.0.2.1": elsewhere, "127.0.0.1": leaderOf("c1", 1)}, lookup}
			_, err := m.client(Config{Servers: []string{"localhost:1"}, Key: "secret"}).Lease(t.Context(), "x", "")
			if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
				t.Errorf("with localhost at %s, a read gave %v, want the refusal %q", resolved, err, refusal)
			}
		})
	}
}

func TestAPI_SlowLookup_DelaysOnlyTheFirstConnection(t *testing.T) {
	for _, takes := range []time.Duration{600 * time.Millisecond, 5 * time.Second} {
		t.Run(takes.String(), func(t *testing.T) {
			forEveryKindOfCall(t, func(t *testing.T, call func(*API) (string, error)) {
				lookup := func(name string) ([]string, time.Duration) { return []string{"10.0.0." + name[1:2]}, takes }
				m := machines{t, map[string]endpoint{"10.0.0.1": followerOf("http://n2.test:1"), "10.0.0.2": leaderOf("c1", 1)}, lookup}
				config := Config{Servers: []string{"n1.test:1", "n2.test:1"}}
				api := m.client(config)
				for _, limit := range []time.Duration{takes + time.Second, time.Second / 2} {
					begun := time.Now()
					if _, err := call(api); err != nil || time.Since(begun) > limit {
						t.Errorf("the call took %v, want at most %v: %v", time.Since(begun), limit, err)
					}
					api.Close() // the next call needs new connections
				}
				if _, err := call(m.client(Config{Servers: []string{"n1.test:1"}})); err != nil {
					t.Errorf("with a second lookup after a redirect: %v", err)
				}
				if _, err := m.client(config).Status(t.Context(), "n2.test:1"); err != nil {
					t.Errorf("Status failed: %v", err)
				}
			})
		})
	}
}

func TestAPI_FailedLookup_IsNamed(t *testing.T) {
	for want, takes := range map[string]time.Duration{"no such host": 0, errLookupPending.Error(): time.Hour} {
		forEveryKindOfCall(t, func(t *testing.T, call func(*API) (string, error)) {
			_, err := call(machines{t, nil, always(takes)}.client(Config{Servers: []string{"n1.test:1"}, Timeout: 2 * time.Second}))
			if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}

// The client chooses its cluster by a vote among the configured servers. Two host names are resolved
// only after that vote has begun, and their responses must still count.
func TestAPI_NamesResolvedDuringTheVote_KeepTheirVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours := leaderOf("c1", 1)
		nodes := map[string]endpoint{"10.0.0.1": ours, "10.0.0.2": ours, "10.0.0.9": leaderOf("c2", 1)}
		api := machines{t, nodes, always(10*time.Millisecond, "10.0.0.1", "10.0.0.2")}.
			client(Config{Servers: []string{"10.0.0.9:1", "a.test:1", "b.test:1"}})
		if g, err := api.Acquire(t.Context(), acquireOf(1)); err != nil || g.ClusterID != "c1" {
			t.Errorf("got a grant of cluster %q (%v), want c1", g.ClusterID, err)
		}
	})
}
