package cli

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"leasehold/transport/certs"
)

// serveGateway runs "leasehold gateway" in this process, and waits until it listens.
func serveGateway(t *testing.T, flags ...string) *server {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	s := &server{address: unusedAddress(t), cancel: cancel, ended: make(chan struct{})}
	args := append([]string{"leasehold", "gateway", "--bind", s.address}, flags...)
	go func() {
		defer close(s.ended)
		s.code = Run(ctx, args, &s.stdout, &s.stderr, onlyServers(""))
	}()
	t.Cleanup(func() { s.stop(t) })
	s.until(t, "the gateway listens", func() bool { return strings.Contains(s.stderr.String(), "serving") })
	return s
}

func TestGatewayCommand_RefusesInvalidFlags(t *testing.T) {
	for line, want := range map[string]string{
		"--bind 192.0.2.1:8100":              "or accept that risk with --insecure",
		"--bind 192.0.2.1:8100 --allow-lab":  "or accept that risk with --insecure",
		"--bind 8100":                        "must have the form HOST:PORT",
		"--bind 127.0.0.1:":                  "must have the form HOST:PORT",
		"--allow-host https://lab.example":   "without a scheme or a port",
		"--allow-host lab.example:443":       "without a scheme or a port",
		"--server 127.0.0.1:8100/nodes/n1":   "has a path",
		"--server n1":                        "is a node ID",
		"--server 127.0.0.1:8001/v1/acquire": "more than a host and a port",
	} {
		t.Run(line, func(t *testing.T) { expectLine(t, unusedAddress(t), "gateway "+line, exitUsage, "", want) })
	}
}

func TestGatewayCommand_BehindAProxy_PassesLabRoutesOnlyOnRequest(t *testing.T) {
	t.Parallel()
	node := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t), "--lab")
	for flags, refusal := range map[string]string{"": "", "--allow-host lab.example": "--allow-lab", "--allow-host lab.example --allow-lab": ""} {
		gateway := serveGateway(t, append(strings.Fields(flags), "--insecure", "--server", node.address)...)
		got := run(t, gateway.address+"/nodes/n1", "fault", "heal")
		if (got.code == exitDone) != (refusal == "") || !strings.Contains(got.stdout+got.stderr, refusal) {
			t.Errorf("through a gateway with %q, a heal gave %+v; want the refusal %q", flags, got, refusal)
		}
	}
}

// Linux connects 0.0.0.0 to this machine, but the address does not count as loopback.
func TestGatewayCommand_PassesAKeyOnWithoutTLSOnlyOnRequest(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("needs an address of this machine that is not loopback")
	}
	remote := strings.Replace(startSingleNode(t).address, "127.0.0.1", "0.0.0.0", 1)
	through := func(server, key string) result {
		return runIn(t, map[string]string{serversVariable: serveGateway(t, "--server", server).address, keyVariable: key}, "get a")
	}
	through(remote, "secret").expect(t, exitError, "", remote+" without TLS; use no key")
	through(remote, "").expect(t, exitDone, "free", "")
	through("http://"+remote, "secret").expect(t, exitDone, "free", "")
}

func TestGatewayCommand_InAJob_NeedsItsServers(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "size"), []byte("3 1000\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"LEASEHOLD_CLUSTER_DIR": dir, "LEASEHOLD_CLUSTER_ID": "of-job"}
	// The address does not belong to this machine, so no gateway can start.
	runIn(t, env, "gateway --insecure --bind 192.0.2.1:1").expect(t, exitUsage, "", "name the servers with --server")
}

func TestLocalURL_IsAnAddressThatABrowserCanOpen(t *testing.T) {
	for ip, want := range map[string]string{"::": "127.0.0.1", "0.0.0.0": "127.0.0.1", "::1": "[::1]", "10.0.0.1": "10.0.0.1"} {
		if got := localURL(&net.TCPAddr{IP: net.ParseIP(ip), Port: 8100}); got != "http://"+want+":8100/" {
			t.Errorf("a listener at %s has the URL %s, want the host %s", ip, got, want)
		}
	}
}

func TestGatewayCommand_FailsIfItsPortIsTaken(t *testing.T) {
	first := serveGateway(t, "--server", unusedAddress(t))
	run(t, unusedAddress(t), "gateway", "--bind", first.address).expect(t, 1, "", "choose another address with --bind")
}

func TestGatewayCommand_VerifiesTheCertificatesOfTheNodes(t *testing.T) {
	own, other := t.TempDir(), t.TempDir()
	for _, dir := range []string{own, other} {
		if _, err := certs.Create(dir, "127.0.0.1"); err != nil {
			t.Fatal(err)
		}
	}
	node := startAsync(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t), "--tls-ca", filepath.Join(own, "ca.pem"),
		"--tls-cert", filepath.Join(own, "127.0.0.1.pem"), "--tls-key", filepath.Join(own, "127.0.0.1-key.pem"))

	trusting := serveGateway(t, "--server", node.address, "--ca", filepath.Join(own, "ca.pem"))
	run(t, trusting.address, "acquire", "--timeout", "30s", "--holder", "alice", "--ttl", "1m", "job").expect(t, exitDone, "alice", "")

	distrusting := serveGateway(t, "--server", node.address, "--ca", filepath.Join(other, "ca.pem"))
	res, err := (&http.Client{Timeout: testTimeout}).Get("http://" + distrusting.address + "/v1/leases/job")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("a gateway with another CA responded with %s, want 503", res.Status)
	}
	distrusting.until(t, "the log names the certificate", func() bool { return strings.Contains(distrusting.stderr.String(), "certificate") })
}
