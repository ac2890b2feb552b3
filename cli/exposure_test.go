package cli

import (
	"io"
	"net/http"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"leasehold/httpapi/wire"
)

// getAs sends a GET request to an address, with another host name and an optional API key.
func getAs(t *testing.T, address, path, host, key string) (status int, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Host = host
	r.Header.Set(wire.KeyHeader, key)
	res, err := (&http.Client{Timeout: testTimeout, Transport: &http.Transport{DisableKeepAlives: true}}).Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(text)
}

func TestHostNames_OnlyKeysOrInsecurePublishACluster(t *testing.T) {
	t.Parallel()
	keys := filepath.Join(t.TempDir(), "node.keys")
	_, key := addKey(t, keys, "teacher", "admin")
	nodes := make(map[string]*server)
	for name, flags := range map[string][]string{"open": nil, "insecure": {"--insecure"}, "keys": {"--keys", keys}} {
		nodes[name] = start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t), flags...)
	}
	// A server that serves one group of hosts also serves the groups before it.
	const none, machine, network, allowed, all = 0, 1, 2, 3, 4
	groups := map[int][]string{
		machine: {"127.0.0.1:1", "127.0.1.1", "[::1]:1", "0.0.0.0:1", "localhost", "LOCALHOST.:1", "a.localhost", "host.docker.internal:1", "host.containers.internal"},
		network: {"192.0.2.1", "10.0.0.5:80", "[2001:db8::1]:1", "[::ffff:10.0.0.5]", "labserver:1", "xlocalhost"},
		allowed: {"lab.example", "Lab.Example.:443"},
		all:     {"other.example", "a.lab.example", "localhost.example", "127.0.0.1.example", "lab.cs.internal", "a.docker.internal", "other.local", "a.test", "example."},
	}
	for _, c := range []struct {
		node, gateway string
		serves        int
	}{
		{"open", "none", machine},
		{"open", "", machine},
		{"open", "--allow-host lab.example", none}, // a client of the proxy chooses its Host
		{"open", "--insecure", network},
		{"open", "--allow-host lab.example --insecure", allowed},
		{"insecure", "none", all},
		{"insecure", "", machine},
		{"insecure", "--allow-host lab.example", none},
		{"insecure", "--insecure", network},
		{"keys", "none", all},
		{"keys", "", all},
		{"keys", "--allow-host lab.example", all},
	} {
		address, paths := nodes[c.node].address, []string{"/v1/snapshot", "/readyz"}
		if c.gateway != "none" {
			address = serveGateway(t, append(strings.Fields(c.gateway), "--server", address)...).address
			paths = append(paths, "/nodes/n1/v1/snapshot")
		}
		for group, hosts := range groups {
			isServed := group <= c.serves
			for _, host := range hosts {
				for _, path := range paths {
					status, body := getAs(t, address, path, host, key)
					isRefused := status == http.StatusForbidden && strings.Contains(body, "--keys") && strings.Contains(body, "--insecure")
					if isServed && status != http.StatusOK || !isServed && !isRefused {
						t.Errorf("%+v: GET %s for %s gave %d %.200q", c, path, host, status, body)
					}
				}
			}
		}
	}
}

func TestHostNames_RefusalOfAnAliasNamesAHostThatIsServed(t *testing.T) {
	t.Parallel()
	node := startSingleNode(t).address
	gateway := serveGateway(t, "--server", node).address
	for address, advised := range map[string]string{node: node, gateway: "localhost"} {
		status, body := getAs(t, address, "/v1/status", "localhost.localdomain", "")
		if status != http.StatusForbidden || !strings.Contains(strings.ReplaceAll(body, "localhost.localdomain", ""), advised) {
			t.Errorf("at %s, the alias gave %d %s, want 403 and the advice to use %s", address, status, body, advised)
		}
		if status, body := getAs(t, address, "/v1/status", advised, ""); status != http.StatusOK {
			t.Errorf("at %s, the advised host %s gave %d %s, want 200", address, advised, status, body)
		}
	}
}

func TestGatewayCommand_PublishingNodesWithoutKeys_LogsWhyAndListsNoMembers(t *testing.T) {
	t.Parallel()
	gateway := serveGateway(t, "--server", startSingleNode(t).address, "--allow-host", "lab.example")
	if status, body := getAs(t, gateway.address, "/nodes/n9/v1/status", "lab.example", ""); status != http.StatusForbidden {
		t.Errorf("a request for an unknown member gave %d %s, want 403", status, body)
	}
	gateway.until(t, "the log names the remedy", func() bool { return strings.Contains(gateway.stderr.String(), "--insecure") })
}

// Linux connects 0.0.0.0 to this machine, but the address does not count as loopback.
func TestGatewayCommand_ThatCanServeNobody_IsNotReady(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("needs an address of this machine that is not loopback")
	}
	keys := filepath.Join(t.TempDir(), "node.keys")
	addKey(t, keys, "teacher", "admin")
	remote := func(s *server) string { return strings.Replace(s.address, "127.0.0.1", "0.0.0.0", 1) }
	withKeys := remote(start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t), "--keys", keys))

	useless := serveGateway(t, "--server", withKeys)
	if status, body := getAs(t, useless.address, "/readyz", "", ""); status != http.StatusServiceUnavailable || !strings.Contains(body, "write http://") {
		t.Errorf("/readyz gave %d %s, want 503 and the remedy", status, body)
	}
	useless.until(t, "the log names the remedy", func() bool { return strings.Contains(useless.stderr.String(), "write http://") })
	for _, server := range []string{"http://" + withKeys, remote(startSingleNode(t))} {
		if status, body := getAs(t, serveGateway(t, "--server", server).address, "/readyz", "", ""); status != http.StatusOK {
			t.Errorf("with the server %s, /readyz gave %d %s, want 200", server, status, body)
		}
	}
}
