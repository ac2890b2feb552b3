package docs_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"leasehold/client/localcluster"
	"leasehold/httpapi/wire"
	"leasehold/internal/process"
)

// deployment is three real nodes with keys, for the reverse proxy of docs/operate/security.md.
type deployment struct {
	haproxy, dir       string
	adminKey, proxyKey string
	nodes              []*localcluster.Node
	nodeScheme         string
	tls                *tls.Config
	client             *http.Client // follows no redirect
}

func needHAProxy(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"haproxy", "/usr/sbin/haproxy"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	if os.Getenv("CI") != "" {
		t.Fatal("haproxy is not installed, and CI must test the reverse proxy of docs/operate/security.md")
	}
	t.Skip("NOT TESTED: the reverse proxy of docs/operate/security.md, because haproxy is not installed")
	return ""
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// deploy starts the nodes and waits for a leader.
func deploy(t *testing.T, haproxy, program string, nodesUseTLS bool) *deployment {
	t.Helper()
	d := &deployment{haproxy: haproxy, dir: t.TempDir(), nodeScheme: "http"}
	run := func(name string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = d.dir
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s %v: %v", name, args, err)
		}
		return strings.TrimSpace(string(out))
	}
	d.adminKey = run(program, "key", "--keys", "node.keys", "ops", "admin")
	d.proxyKey = run(program, "key", "--keys", "node.keys", "proxy", "read")
	run(program, "cert", "--out", ".", "127.0.0.1")
	run("sh", "-c", "cat 127.0.0.1.pem 127.0.0.1-key.pem > leasehold.pem")
	d.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	d.tls.RootCAs.AppendCertsFromPEM([]byte(run("cat", "ca.pem")))
	d.client = &http.Client{
		Transport:     &http.Transport{TLSClientConfig: d.tls},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       2 * time.Minute,
	}
	t.Cleanup(d.client.CloseIdleConnections)

	members, err := localcluster.Reserve(3)
	must(t, err)
	in := func(name string) string { return filepath.Join(d.dir, name) }
	cfg := localcluster.Config{Program: program, Dir: d.dir, Members: members, Flags: []string{"--keys", in("node.keys"), "--lab"}}
	cfg.Client.Key = d.adminKey
	if nodesUseTLS {
		d.nodeScheme, cfg.Client.TLS = "https", d.tls
		cfg.Flags = append(cfg.Flags, "--tls-cert", in("127.0.0.1.pem"), "--tls-key", in("127.0.0.1-key.pem"), "--tls-ca", in("ca.pem"))
	}
	c, err := localcluster.New(cfg)
	must(t, err)
	t.Cleanup(c.Close)
	must(t, c.Start(t.Context()))
	d.nodes = c.Nodes
	for _, n := range d.nodes {
		logOnFailure(t, n.ID, n.Process())
	}
	d.leader(t)
	return d
}

func logOnFailure(t *testing.T, name string, p *process.Process) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s:\n%s", name, strings.Join(p.Output(15), "\n"))
		}
	})
}

// proxyConfig returns the contents of deploy/haproxy.cfg.
func proxyConfig(t *testing.T) string {
	t.Helper()
	config, err := os.ReadFile("../deploy/haproxy.cfg")
	if err != nil {
		t.Fatal(err)
	}
	return string(config)
}

// startProxy runs the configuration with this deployment's addresses and directory, and returns
// the proxy's URL. Edits are pairs of old and new text.
func (d *deployment) startProxy(t *testing.T, edits ...string) string {
	t.Helper()
	config := proxyConfig(t)
	address, err := process.FreeAddress()
	must(t, err)
	edits = append(edits, "bind :443", "bind "+address, "/etc/haproxy", d.dir)
	for i, n := range d.nodes {
		edits = append(edits, fmt.Sprintf("10.0.0.%d:8001", i+1), n.Address)
	}
	for i := 0; i < len(edits); i += 2 {
		if !strings.Contains(config, edits[i]) {
			t.Fatalf("the configuration does not contain %q", edits[i])
		}
		config = strings.ReplaceAll(config, edits[i], edits[i+1])
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(d.haproxy, "-f", file)
	cmd.Dir, cmd.Env = d.dir, append(process.Environment(), "LEASEHOLD_KEY="+d.proxyKey)
	p, err := process.Start(cmd)
	must(t, err)
	t.Cleanup(p.Kill)
	logOnFailure(t, "haproxy", p)
	url := "https://" + address
	eventually(t, "the proxy responds", func() bool { return d.send(t.Context(), "GET", url+"/livez", "").status == 200 })
	return url
}

func (d *deployment) url(n *localcluster.Node) string { return d.nodeScheme + "://" + n.Address }

func (d *deployment) leader(t *testing.T) (leader *localcluster.Node) {
	t.Helper()
	eventually(t, "a node leads", func() bool {
		for _, leader = range d.nodes {
			if leader.Running() && !leader.Paused() && d.send(t.Context(), "GET", d.url(leader)+"/v1/leases/any", "").status == 200 {
				return true
			}
		}
		return false
	})
	return leader
}

// awaitRouting waits until the proxy sends several requests in a row to the leader.
func (d *deployment) awaitRouting(t *testing.T, proxy string) {
	t.Helper()
	inARow := 0
	eventually(t, "the proxy sends every request to the leader", func() bool {
		if inARow++; d.send(t.Context(), "GET", proxy+"/v1/leases/any", "").status != 200 {
			inARow = 0
		}
		return inARow == 20
	})
}

// response has the status 0 and an error in its body if the request failed.
type response struct {
	status int
	header http.Header
	body   string
}

// open sends a request with the admin key. Headers are pairs of name and value.
func (d *deployment) open(ctx context.Context, method, url, body string, headers ...string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set(wire.KeyHeader, d.adminKey)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Host = cmp.Or(r.Header.Get("Host"), r.Host)
	return d.client.Do(r)
}

func (d *deployment) send(ctx context.Context, method, url, body string, headers ...string) response {
	resp, err := d.open(ctx, method, url, body, headers...)
	if err != nil {
		return response{body: err.Error()}
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return response{body: err.Error()}
	}
	return response{resp.StatusCode, resp.Header, string(text)}
}

func (r response) expect(t *testing.T, status int, inBody string) response {
	t.Helper()
	if r.status != status || !strings.Contains(r.body, inBody) {
		t.Fatalf("got %d %.300s, want %d with %q", r.status, r.body, status, inBody)
	}
	return r
}

func (r response) token(t *testing.T) uint64 {
	t.Helper()
	var g wire.Grant
	if err := json.Unmarshal([]byte(r.expect(t, 200, "token").body), &g); err != nil {
		t.Fatal(err)
	}
	return g.Token
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	poll, deadline := time.Tick(20*time.Millisecond), time.After(30*time.Second)
	for !ok() {
		select {
		case <-poll:
		case <-deadline:
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
