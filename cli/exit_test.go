package cli

import (
	"bytes"
	"strings"
	"testing"

	"leasehold/client"
	"leasehold/cluster"
)

// The hint about --server appears only if the user has not configured any servers.
func TestReport_UnreachableDefaultServers_ExplainsHowToSetServers(t *testing.T) {
	t.Parallel()
	for _, servers := range []string{"", "10.0.0.1:8001"} {
		var stderr bytes.Buffer
		p := &program{stderr: &stderr, env: onlyServers(servers)}
		p.addresses(newAccess())
		p.report(&client.Error{Code: "unreachable", Detail: "connection refused"})
		if got := strings.Contains(stderr.String(), "--server or "+serversVariable); got != (servers == "") {
			t.Errorf("with the servers %q the report is %q, want a hint about --server only if none are set", servers, stderr.String())
		}
	}
}

// A write that is refused for a stale token exits with 1. Exit code 123 is reserved for a lost
// lease.
func TestExitCode_StaleToken(t *testing.T) {
	if code := exitCode(&client.Error{Code: "stale_token"}); code != exitError {
		t.Errorf("exit code %d, want %d", code, exitError)
	}
}

// After exit code 1, systemd would restart the node until the member is silent for a moment, and gets removed.
func TestExitCode_AddressOfARunningMember(t *testing.T) {
	if code := exitCode(cluster.ErrTaken); code != exitRemoved {
		t.Errorf("exit code %d, want %d", code, exitRemoved)
	}
}
