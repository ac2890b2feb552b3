package docs_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"leasehold/client"
	"leasehold/client/localcluster"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// TestOperationsPage_ReverseProxy runs deploy/haproxy.cfg as docs/operate/security.md describes, in front of real
// nodes. Each case has a cluster of its own.
func TestOperationsPage_ReverseProxy(t *testing.T) {
	if testing.Short() {
		t.Skip("runs HAProxy and real nodes for a minute")
	}
	haproxy, program := needHAProxy(t), filepath.Join(t.TempDir(), "leasehold")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-o", program, "..").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	for _, tc := range []struct {
		name  string
		check func(t *testing.T, d *deployment, proxy string)
	}{
		{"waits and streams outlast the timeouts", checkLongRequests},
		{"a disconnect gives up the position in the queue", checkDisconnect},
		{"redirects stay on the proxy", checkRedirect},
		{"a PUT is not repeated", checkLostResponse},
		{"browsers", checkBrowser},
		{"the proxy has a name of its own", checkOwnName},
		{"the leader crashes", checkFailover((*localcluster.Node).Kill)},
		{"the leader hangs", checkFailover((*localcluster.Node).Pause)},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			d := deploy(t, haproxy, program, true)
			proxy := d.startProxy(t)
			d.awaitRouting(t, proxy)
			tc.check(t, d, proxy)
		})
	}
	t.Run("the nodes have no TLS", func(t *testing.T) {
		t.Parallel()
		d := deploy(t, haproxy, program, false)
		d.awaitRouting(t, d.startProxy(t, "default-server ssl", "#"))
	})
}

func acquireBody(name, holder string, wait time.Duration) string {
	return fmt.Sprintf(`{"name":%q,"holder":%q,"request_id":%[2]q,"ttl_ms":600000,"wait_ms":%d}`, name, holder, wait.Milliseconds())
}

// startWait sends an acquire that waits, and returns when it is in the queue.
func startWait(ctx context.Context, t *testing.T, d *deployment, proxy, name string) <-chan response {
	t.Helper()
	result := make(chan response, 1)
	go func() { result <- d.send(ctx, "POST", proxy+"/v1/acquire", acquireBody(name, "bob", lease.MaxWait)) }()
	awaitWaiters(t, d, proxy, name, 1)
	return result
}

func awaitWaiters(t *testing.T, d *deployment, proxy, name string, count int) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s has %d waiters", name, count), func() bool {
		return strings.Contains(d.send(t.Context(), "GET", proxy+"/v1/leases/"+name, "").body, fmt.Sprintf(`"waiters":%d`, count))
	})
}

func openEvents(t *testing.T, d *deployment, proxy string) io.Reader {
	t.Helper()
	resp, err := d.open(t.Context(), "GET", proxy+"/v1/events", "")
	if err != nil || resp.StatusCode != 200 {
		t.Fatalf("open the event stream: %v, %v", resp, err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp.Body
}

func timeoutOf(t *testing.T, name string) time.Duration {
	t.Helper()
	config := proxyConfig(t)
	_, rest, _ := strings.Cut(config, "timeout "+name+" ")
	text, _, _ := strings.Cut(rest, "\n")
	timeout, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("timeout %s: %v", name, err)
	}
	return timeout
}

// HAProxy gives the handshakes of a health check the shorter of "inter" and "timeout connect".
func TestProxyConfig_GivesAHealthCheckTheWholeConnectTimeout(t *testing.T) {
	_, rest, _ := strings.Cut(proxyConfig(t), " check inter ")
	text, _, _ := strings.Cut(rest, " ")
	if inter, err := time.ParseDuration(text); err != nil || inter < timeoutOf(t, "connect") {
		t.Errorf("inter is %q, want at least the %v of timeout connect", text, timeoutOf(t, "connect"))
	}
}

// checkLongRequests checks that the proxy does not cut off waits and streams. The longest possible
// wait is too long for a test, so it only compares "timeout server" with lease.MaxWait, and then waits
// longer than the other timeouts.
func checkLongRequests(t *testing.T, d *deployment, proxy string) {
	if timeout := timeoutOf(t, "server"); timeout <= lease.MaxWait {
		t.Errorf("timeout server is %v, but an acquire may wait for %v", timeout, lease.MaxWait)
	}
	events := bufio.NewScanner(openEvents(t, d, proxy))
	d.send(t.Context(), "POST", proxy+"/v1/acquire", acquireBody("a", "alice", 0)).token(t)
	wait := max(timeoutOf(t, "client"), timeoutOf(t, "http-request")) + 3*time.Second
	d.send(t.Context(), "POST", proxy+"/v1/acquire", acquireBody("a", "bob", wait)).expect(t, 409, "wait_timeout")
	for events.Text() != "event: abandoned" {
		if !events.Scan() {
			t.Fatalf("the stream ended before it reported the end of the wait: %v", events.Err())
		}
	}
}

func checkDisconnect(t *testing.T, d *deployment, proxy string) {
	d.send(t.Context(), "POST", proxy+"/v1/acquire", acquireBody("a", "alice", 0)).token(t)
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	startWait(ctx, t, d, proxy, "a")
	disconnect()
	awaitWaiters(t, d, proxy, "a", 0)
}

// checkRedirect checks that a follower's redirect points back to the proxy. Normally a follower gets
// requests only until the next health check, so this function starts a second proxy whose health check
// passes on every node.
func checkRedirect(t *testing.T, d *deployment, _ string) {
	proxy := d.startProxy(t, "uri /v1/leases/proxy-check", "uri /livez")
	for _, path := range []string{"/v1/leases/a%2Fb?consistency=linearizable", "/leasehold/v1/leases/a%2Fb?consistency=linearizable"} {
		var r response
		eventually(t, "a follower redirects", func() bool { r = d.send(t.Context(), "GET", proxy+path, ""); return r.status == 307 })
		if got, want := r.header.Get("Location"), path+"&via="+r.header.Get("X-Leasehold-Node"); got != want {
			t.Errorf("got the location %q, want %q", got, want)
		}
	}
}

func checkLostResponse(t *testing.T, d *deployment, proxy string) {
	for i, freshConnection := range []bool{true, false} {
		d.send(t.Context(), "POST", proxy+"/v1/faults", `{"fault":"drop_reply","count":1,"duration_ms":60000}`).expect(t, 200, "")
		if freshConnection {
			d.client.CloseIdleConnections()
		}
		if r := d.send(t.Context(), "PUT", proxy+"/v1/registers/r", `{"value":"v"}`); r.status != 0 && r.status != 502 {
			t.Errorf("got %d %s, want the response to be lost", r.status, r.body)
		}
		d.send(t.Context(), "GET", proxy+"/v1/registers/r", "").expect(t, 200, fmt.Sprintf(`"accepted":%d,`, i+1))
	}
}

func checkOwnName(t *testing.T, d *deployment, proxy string) {
	d.send(t.Context(), "GET", proxy+"/v1/leases/a", "", "Host", "proxy.example").expect(t, 200, "free")
	// Only HAProxy 3.3 and later need the option, so the request proves nothing with an older version.
	if !strings.Contains(proxyConfig(t), "default-server no-sni-auto") {
		t.Error("the configuration lets HAProxy 3.3 check the certificates of the nodes against the name of the proxy")
	}
}

func checkBrowser(t *testing.T, d *deployment, proxy string) {
	if r := d.send(t.Context(), "GET", proxy+"/leasehold", "").expect(t, 302, ""); r.header.Get("Location") != "/leasehold/" {
		t.Errorf("the prefix without a slash leads to %q", r.header.Get("Location"))
	}
	for _, base := range []string{proxy + "/", proxy + "/leasehold/"} {
		page := d.send(t.Context(), "GET", base, "", "Accept", "text/html").expect(t, 200, "<script")
		for _, part := range regexp.MustCompile(`(?:src|href)="([^":]+)"`).FindAllStringSubmatch(page.body, -1) {
			d.send(t.Context(), "GET", base+part[1], "").expect(t, 200, "")
		}
		for origin, status := range map[string]int{"https://leases.example": 200, "https://other.example": 403} {
			d.send(t.Context(), "PUT", base+"v1/registers/r", `{"value":"v"}`, "Host", "leases.example", "Origin", origin).expect(t, status, "")
		}
		// The proxy's own key is for the health check only.
		d.send(t.Context(), "GET", base+"v1/leases", "", wire.KeyHeader, "").expect(t, 401, "")
	}
}

// checkFailover applies fail to the leader while a Go client holds a lease, another client waits
// for it, and a third reads events.
func checkFailover(fail func(*localcluster.Node)) func(*testing.T, *deployment, string) {
	return func(t *testing.T, d *deployment, proxy string) {
		api, err := client.NewAPI(client.Config{Servers: []string{proxy}, TLS: d.tls, Key: d.adminKey, DisableDiscovery: true})
		if err != nil {
			t.Fatal(err)
		}
		defer api.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		g, err := api.Acquire(ctx, wire.AcquireRequest{Name: "a", Holder: "alice", TTLMillis: 600_000})
		if err != nil {
			t.Fatal(err)
		}
		waiting, events := startWait(t.Context(), t, d, proxy, "a"), openEvents(t, d, proxy)

		old := d.leader(t)
		fail(old)
		eventually(t, "the Go client has renewed its grant", func() bool {
			_, err := api.Renew(ctx, wire.RenewRequest{Name: "a", Holder: "alice", Token: g.Token})
			return err == nil
		})
		ended := make(chan struct{})
		go func() { _, _ = io.Copy(io.Discard, events); close(ended) }()
		eventually(t, "the proxy has ended the wait and the stream", func() bool {
			select {
			case <-ended:
				return len(waiting) == 1
			default:
				return false
			}
		})
		d.awaitRouting(t, proxy)
		waiting = startWait(t.Context(), t, d, proxy, "a")
		r := d.send(ctx, "POST", proxy+"/v1/release", fmt.Sprintf(`{"name":"a","holder":"alice","token":%d}`, g.Token)).expect(t, 200, "")
		if node := r.header.Get("X-Leasehold-Node"); node == old.ID {
			t.Errorf("%s still responds", node)
		}
		if next := (<-waiting).token(t); next <= g.Token {
			t.Errorf("the waiter got token %d after %d", next, g.Token)
		}
	}
}
