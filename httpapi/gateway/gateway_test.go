package gateway

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster/keys"
	"leasehold/httpapi/wire"
)

func TestGateway_ChecksHostAndOriginOfBrowsers(t *testing.T) {
	tests := []struct {
		name    string
		headers []string
		status  int
	}{
		{"the web UI through a tunnel", []string{"Host", "localhost:9000", "Origin", "http://localhost:9000", "Sec-Fetch-Site", "same-origin"}, 200},
		{"the web UI behind a proxy", []string{"Host", "Lab.Example", "Origin", "https://lab.example", "Sec-Fetch-Site", "same-origin"}, 200},
		{"a name without a dot", []string{"Host", "gateway:8100"}, 200},
		{"the name in the gateway's address", []string{"Host", "bound.example:8100"}, 200},
		{"another site", []string{"Origin", "https://evil.example", "Sec-Fetch-Site", "cross-site"}, 403},
		{"another port", []string{"Origin", "http://127.0.0.1:3000", "Sec-Fetch-Site", "same-site"}, 403},
		{"another site in an old browser", []string{"Origin", "http://evil.example"}, 403},
		{"DNS rebinding", []string{"Host", "evil.example:8100", "Origin", "http://evil.example:8100"}, 403},
	}
	inWorld(t, options{gateway: func(c *Config) { c.BindHost, c.HostName, c.Insecure = "bound.example", "lab.example", true }}, func(w *world) {
		for _, tt := range tests {
			for _, prefix := range []string{"", "/nodes/" + w.Leader().ID()} {
				got := w.send(w.t.Context(), "PUT "+prefix+"/v1/registers/r", `{"value":"v"}`, tt.headers...)
				w.check(tt.name, got, tt.status, "")
			}
		}
		w.expect(200, `"accepted":8`, "GET /v1/registers/r", "")
	})
}

func TestGateway_AtAnUnknownHostName_ServesOnlyTheWebUI(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		page := []string{"Host", "server.example:8100", "Origin", "http://server.example:8100"}
		w.expect(200, "import", "GET /web/main.mjs", "", page...)
		for _, call := range []string{"GET /v1/leases/main.mjs", "PUT /web/main.mjs", "POST /v1/acquire"} {
			w.expect(403, "--allow-host server.example", call, "", page...)
			w.expect(403, "--allow-host n1", call, "", "Host", "n1:8100") // a node's name is not the gateway's name
		}
	})
}

func TestGateway_RefusesLabRoutesUnlessAllowed(t *testing.T) {
	inWorld(t, options{gateway: func(c *Config) { c.Lab = false }}, func(w *world) {
		for _, call := range []string{
			"POST /v1/faults", "DELETE /v1/faults/1", "POST /v1/control", "POST /v1/timeout", "POST /v1/compact",
			"POST /nodes/n1/v1/control", "POST /nodes/n1/v1/%66aults", "POST /%761/control",
		} {
			w.expect(403, "--allow-lab", call, "{}")
		}
		for _, call := range []string{"POST //v1/faults", "POST /v1/./faults", "POST /nodes/n1/x/../v1/faults"} {
			w.expect(400, "does not normalize", call, "{}")
		}
		w.expect(200, "", "POST /v1/acquire", alice)
	})
}

func TestGateway_LeavesInvalidRequestsAsTheyAre(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		w.expect(400, "does not normalize", "GET /v1/leases/a/../b", "")
		w.expect(404, "slash, so that the path ends with /v1/acquire)", "POST /v1/acquire/", alice)
		w.expect(404, "slash, so that the path ends with /v1/status)", "GET /nodes/n1/v1/status/", "")
		w.expect(400, "semicolon", "GET /v1/leases?prefix=a;consistency=stale", "")
		w.expect(400, "badly escaped", "GET /v1/leases?prefix=%zz", "")
		w.expect(404, "has no file", "GET /web/../go.mod", "")
		full := alice + strings.Repeat(" ", maxBody-len(alice))
		w.expect(413, "body_too_large", "POST /v1/acquire", full+" ")
		w.expect(200, "", "POST /v1/acquire", full)
	})
}

// adminKey returns a keys file with one key.
func adminKey(t *testing.T) (*keys.File, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keys")
	_, secret, err := keys.Add(path, "operator", "admin")
	if err != nil {
		t.Fatal(err)
	}
	file, err := keys.Open(path, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	file.Close() // stops the reloading, which must not run outside the bubble
	return file, secret
}

func TestGateway_ServesAValidKeyWhileItsProbesHaveNoKey(t *testing.T) {
	file, secret := adminKey(t)
	inWorld(t, options{keys: file}, func(w *world) {
		for _, id := range w.Running() {
			w.Net.Delay(id+":8000", gatewayAddress, 10*time.Millisecond)
		}
		keyless := w.begin(w.t.Context(), "GET /v1/status", "")
		synctest.Wait()
		w.expect(200, "", "POST /v1/acquire", alice, wire.KeyHeader, secret)
		w.check("the request without a key", <-keyless, 401, "unauthenticated")
	})
}

func TestGateway_GivesNoClientTheRightsOfAnother(t *testing.T) {
	file, secret := adminKey(t)
	inWorld(t, options{keys: file}, func(w *world) {
		w.Crash("n1")
		w.Crash("n2")
		w.expect(401, "unauthenticated", "GET /v1/status", "")
		w.expect(200, `"id":"n3"`, "GET /v1/status", "", "Authorization", "Bearer "+secret)
		w.Start("n1")
		w.Leader()
		synctest.Wait()
		w.expect(200, "", "POST /v1/acquire", alice, wire.KeyHeader, secret)
		w.expect(404, "n1, n2, n3", "GET /nodes/n9/v1/status", "", wire.KeyHeader, secret)
		for _, call := range []string{"GET /v1/leases/job", "GET /nodes/n1/v1/status", "GET /nodes/n9/v1/status"} {
			w.expect(401, "unauthenticated", call, "")
			w.expect(401, "unauthenticated", call, "", wire.KeyHeader, "wrong")
		}
	})
}
