package cli

import (
	"context"
	"strings"
	"testing"

	"leasehold/cluster"
)

type hostsFile map[string]string

func (h hostsFile) LookupHost(_ context.Context, host string) ([]string, error) {
	return strings.Fields(h[host]), nil
}

func TestBindWarning_OnlyIfRemotePeersCannotReachTheNode(t *testing.T) {
	hosts := hostsFile{"host1": "127.0.1.1", "host2": "10.0.0.2", "alias": "127.0.0.1 ::1"}
	founders := []cluster.Peer{{ID: "n1", Address: "host1:8001"}, {ID: "n2", Address: "host2:8002"}}
	for name, c := range map[string]struct {
		flags serveFlags
		bound string
		warns bool
	}{
		"remote initial member": {serveFlags{address: "host1:8001", members: founders}, "127.0.1.1:8001", true},
		"remote member to join": {serveFlags{address: "host1:8001", join: []string{"host2:8002"}}, "127.0.1.1:8001", true},
		"local peers":           {serveFlags{address: "host1:8001", join: []string{"alias:8002"}}, "127.0.1.1:8001", false},
		"public address":        {serveFlags{address: "host1:8001", members: founders}, "10.0.0.1:8001", false},
		"explicit bind":         {serveFlags{address: "host1:8001", bind: "127.0.0.1:9", members: founders}, "127.0.0.1:9", false},
	} {
		if got := c.flags.bindWarning(t.Context(), c.bound, hosts); strings.Contains(got, "--bind 0.0.0.0:8001") != c.warns {
			t.Errorf("%s: the warning is %q", name, got)
		}
	}
}
