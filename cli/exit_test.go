package cli

import (
	"bytes"
	"strings"
	"testing"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// Who has named no servers, and finds none at the usual addresses, is told how to name them.
func TestReport_NobodyAtTheDefaults(t *testing.T) {
	t.Parallel()
	for _, servers := range []string{"", "10.0.0.1:8001"} {
		var stderr bytes.Buffer
		p := &program{stderr: &stderr, env: onlyServers(servers)}
		p.addresses(newAccess())
		p.report(&client.Error{Problem: wire.Problem{Code: "unreachable", Detail: "connection refused"}})
		if got := strings.Contains(stderr.String(), "--server or "+serversVariable); got != (servers == "") {
			t.Errorf("with servers %q it says %q", servers, stderr.String())
		}
	}
}

// The exit code of a refused write is 1; 123 is for leases that are lost.
func TestExitCode_StaleToken(t *testing.T) {
	if code := exitCode(&client.Error{Problem: wire.Problem{Code: "stale_token"}}); code != exitError {
		t.Errorf("exit code %d, want %d", code, exitError)
	}
}
