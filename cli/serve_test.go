package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/cluster"
	"leasehold/transport/certs"
)

// parseServe parses the flags of "leasehold serve" without starting a node.
func parseServe(t *testing.T, line string) (serveFlags, error) {
	t.Helper()
	p := &program{stdout: io.Discard, stderr: io.Discard, env: func(string) string { return "" }}
	app := p.app()
	var got serveFlags
	command := p.serveCommand(func(_ context.Context, f serveFlags) error { got = f; return nil })
	configure(command)
	app.Commands = []*urfave.Command{command}
	args, err := interspersed(app, append([]string{"leasehold", "serve"}, strings.Fields(line)...))
	if err == nil {
		err = app.RunContext(t.Context(), args)
	}
	return got, err
}

const threeNodes = " --cluster n3=10.0.0.3:8001,n1=10.0.0.1:8001,n2=10.0.0.2:8001"

// The defaults match the documentation. --bind is empty by default, which means the node's address,
// and the --cluster list does not have to be sorted.
func TestServe_Defaults(t *testing.T) {
	f, err := parseServe(t, "--id n1 --address 10.0.0.1:8001 --data d --insecure"+threeNodes)
	if err != nil {
		t.Fatal(err)
	}
	if f.id != "n1" || f.address != "10.0.0.1:8001" || f.bind != "" || f.data != "d" || f.store != "wal" || len(f.members) != 3 ||
		f.members[0] != (cluster.Peer{ID: "n3", Address: "10.0.0.3:8001"}) {
		t.Errorf("got %+v, want the given identity and members, no bind address and the store wal", f)
	}
	if f.minTTL != 100*time.Millisecond || f.maxTTL != 24*time.Hour || f.maxLeases != 1_000_000 ||
		f.heartbeatTimeout != 500*time.Millisecond || f.electionTimeout != 500*time.Millisecond ||
		f.snapshotThreshold != 8192 || f.snapshotInterval != 30*time.Second || f.trailingLogs != 10240 || f.logLevel != "info" {
		t.Errorf("got %+v, want the documented default limits and timeouts", f)
	}
}

// Each flag sets its own field of serveFlags.
func TestServe_EveryFlagIsRead(t *testing.T) {
	f, err := parseServe(t, "--id n1 --address h:1 --bind 0.0.0.0:2 --data d --log-store bolt --min-ttl 1s --max-ttl 2s --max-leases 3 --max-registers 10 --max-state-bytes 11MiB "+
		"--heartbeat-timeout 4s --election-timeout 5s --fast-failover=false --snapshot-threshold 6 --snapshot-interval 7s --trailing-logs 8 --tls-cert c --tls-key p --tls-ca a --keys k --insecure --lab --lab-seed 9 --log-level warn")
	want := serveFlags{
		id: "n1", address: "h:1", bind: "0.0.0.0:2", data: "d", store: "bolt", minTTL: time.Second, maxTTL: 2 * time.Second, maxLeases: 3, maxWaiters: 1000,
		maxRegisters: 10, maxStateBytes: 11 << 20,
		heartbeatTimeout: 4 * time.Second, electionTimeout: 5 * time.Second,
		snapshotThreshold: 6, snapshotInterval: 7 * time.Second, trailingLogs: 8, tls: certs.Files{Cert: "c", Key: "p", CA: "a"}, keys: "k", insecure: true, lab: true, labSeed: 9, logLevel: "warn",
	}
	if err != nil || !reflect.DeepEqual(f, want) {
		t.Errorf("got %+v, %v; want %+v", f, err, want)
	}
}

func TestServe_RepeatedListsAddUp(t *testing.T) {
	f, err := parseServe(t, "--id n1 --address h:1 --data d --insecure --cluster n2=h:2 --cluster n1=h:1,n2=h:2 --join a:1,b:1 --join c:1 --join a:1")
	members, join := []cluster.Peer{{ID: "n2", Address: "h:2"}, {ID: "n1", Address: "h:1"}}, []string{"a:1", "b:1", "c:1"}
	if err != nil || !reflect.DeepEqual(f.members, members) || !reflect.DeepEqual(f.join, join) {
		t.Errorf("got --cluster %v, --join %v and the error %v; want %v and %v", f.members, f.join, err, members, join)
	}
}

func TestServe_FastFailoverIsOnUnlessTurnedOff(t *testing.T) {
	for flag, want := range map[string]bool{"": true, "--fast-failover=false": false} {
		f, err := parseServe(t, "--id n1 --address localhost:1 --data d "+flag)
		if got := f.config(nil).FastFailover; err != nil || got != want {
			t.Errorf("with %q fast failover is %v, %v; want %v", flag, got, err, want)
		}
	}
}

// An invalid command line is a usage error. If two values contradict each other, the message names
// both.
func TestServe_UsageErrors(t *testing.T) {
	own := "--id n1 --address 10.0.0.1:8001 --data d "
	for _, tt := range []struct{ line, want string }{
		{"--address h:1 --data d", "--id is missing"},
		{"--id n1 --data d", "--address is missing"},
		{"--id n1 --address h:1", "--data is missing"},
		{own + "extra", "unexpected arguments"},
		{"--id n=1 --address h:1 --data d", `invalid node ID "n=1"`},
		{"--id n1 --address h --data d", `the address of node n1 is "h", but must be HOST:PORT`},
		{"--id n1 --address :1 --data d", `the address of node n1 is ":1", which is a wildcard`},
		{"--id n1 --address h:0 --data d", "its port must be a number from 1 to 65535"},
		{"--id n1 --address 0.0.0.0:1 --data d", "which is a wildcard"},
		{"--id n1 --address [::]:1 --data d", "which is a wildcard"},
		{own + "--bind nowhere", `the bind address is "nowhere"`},
		{own + "--cluster n1", `"n1" is not ID=HOST:PORT`},
		{own + "--cluster=", `"" is not ID=HOST:PORT`},
		{own + "--cluster n1=10.0.0.1:8001,", `"" is not ID=HOST:PORT`},
		{own + "--cluster n1=10.0.0.1:8001,=h:1", `invalid node ID ""`},
		{own + "--cluster n1=10.0.0.1:8001,n2=h", `the address of node n2 is "h", but must be HOST:PORT`},
		{own + "--cluster n1=10.0.0.1:8001,n1=h:1", "the cluster list names n1 twice: at 10.0.0.1:8001 and at h:1"},
		{own + "--cluster n1=10.0.0.1:8001,n2=10.0.0.1:8001", "the cluster list gives 10.0.0.1:8001 to two nodes: n1 and n2"},
		{own + "--cluster n1=10.0.0.1:8001 --cluster n1=h:1", "the cluster list names n1 twice: at 10.0.0.1:8001 and at h:1"},
		{own + "--cluster n2=h:2,n3=h:3", "the cluster list does not contain this node (n1): n2=h:2,n3=h:3"},
		{own + "--cluster m1=10.0.0.1:8001,n2=h:2 --join h:2", "the cluster list gives 10.0.0.1:8001 to m1, but this node is n1"},
		{own + "--cluster n1=h:1,n2=h:2", "the cluster list gives n1 the address h:1, but the node was started with 10.0.0.1:8001"},
		{own + "--min-ttl 2s --max-ttl 1s", "the maximum TTL (1s) is less than the minimum TTL (2s)"},
		{own + "--min-ttl 1500us", "whole number of milliseconds"},
		{own + "--max-leases 0", "invalid limit of 0 leases"},
		{own + "--snapshot-threshold 0", "invalid snapshot threshold 0"},
		{own + "--heartbeat-timeout 2s --election-timeout 1s", "the election timeout (1s) is less than the heartbeat timeout (2s)"},
		{own + "--tls-cert c --tls-key k", "--tls-cert, --tls-key and --tls-ca must be used together"},
		{own + "--log-level loud", `--log-level "loud"`},
	} {
		_, err := parseServe(t, tt.line)
		var usage *usageError
		if !errors.As(err, &usage) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: err = %v; want a usage error with %q", tt.line, err, tt.want)
		}
	}
}

type hostsFile map[string]string

func (h hostsFile) LookupHost(_ context.Context, host string) ([]string, error) {
	return strings.Fields(h[host]), nil
}

func TestBindWarning_OnlyIfRemotePeersCannotReachTheNode(t *testing.T) {
	hosts := hostsFile{"host1": "127.0.1.1", "host2": "10.0.0.2", "alias": "127.0.0.1 ::1"}
	members := []cluster.Peer{{ID: "n1", Address: "host1:8001"}, {ID: "n2", Address: "host2:8002"}}
	for name, c := range map[string]struct {
		flags serveFlags
		bound string
		warns bool
	}{
		"remote initial member": {serveFlags{address: "host1:8001", members: members}, "127.0.1.1:8001", true},
		"remote member to join": {serveFlags{address: "host1:8001", join: []string{"host2:8002"}}, "127.0.1.1:8001", true},
		"local peers":           {serveFlags{address: "host1:8001", join: []string{"alias:8002"}}, "127.0.1.1:8001", false},
		"public address":        {serveFlags{address: "host1:8001", members: members}, "10.0.0.1:8001", false},
		"explicit bind":         {serveFlags{address: "host1:8001", bind: "127.0.0.1:9", members: members}, "127.0.0.1:9", false},
	} {
		if got := c.flags.bindWarning(t.Context(), c.bound, hosts); strings.Contains(got, "--bind 0.0.0.0:8001") != c.warns {
			t.Errorf("%s: the warning is %q; want advice to use --bind: %v", name, got, c.warns)
		}
	}
}

func TestServe_ReachableNodeNeedsTLSAndKeysOrInsecure(t *testing.T) {
	for line, isRefused := range map[string]bool{
		"--address 10.0.0.1:8001 --insecure=false":                             true,
		"--address localhost.example:8001":                                     true,
		"--address 127.0.0.1:8001 --bind [::]:8001":                            true,
		"--address 127.0.0.1:8001":                                             false,
		"--address localhost:8001":                                             false,
		"--address [::1]:8001 --bind 127.0.0.7:8001":                           false,
		"--address 127.0.0.1:8001 --bind 0.0.0.0:8001":                         true,
		"--address 127.0.0.1:8001 --bind :8001":                                true,
		"--address 10.0.0.1:8001":                                              true,
		"--address n1.example:8001 --bind 127.0.0.1:8001":                      true, // reachable through a proxy
		"--address 10.0.0.1:8001 --insecure":                                   false,
		"--address 10.0.0.1:8001 --keys k":                                     true,
		"--address 10.0.0.1:8001 --tls-cert c --tls-key k --tls-ca a":          true,
		"--address 10.0.0.1:8001 --tls-cert c --tls-key k --tls-ca a --keys k": false,
		"--address 127.0.0.1:8001 --bind 10.0.0.1:8001":                        true,
	} {
		_, err := parseServe(t, "--id n1 --data d "+line)
		if (err != nil) != isRefused || isRefused && (exitCode(err) != exitUsage || !strings.Contains(err.Error(), "--insecure")) {
			t.Errorf("%s: the error is %v; want a usage error that names --insecure: %v", line, err, isRefused)
		}
		for flag, source := range map[string]string{"--keys": `"leasehold key"`, "--tls-cert": `"leasehold cert"`} {
			if isMissing := isRefused && !strings.Contains(line, flag); strings.Contains(fmt.Sprint(err), source) != isMissing {
				t.Errorf("%s: the error is %v; want it to name %s: %v", line, err, source, isMissing)
			}
		}
	}
}

func TestServe_HasOnlyFoundersIfAMinorityCouldFormASecondCluster(t *testing.T) {
	const twoNodes = " --cluster n1=10.0.0.1:8001,n2=10.0.0.2:8001"
	for flags, want := range map[string]bool{
		"--address 10.0.0.1:8001" + twoNodes:                                      true,
		"--address 10.0.0.1:8001 --join 10.0.0.2:8001" + twoNodes:                 true,
		"--address 10.0.0.1:8001 --join 10.0.0.2:8001,10.0.0.3:8001" + twoNodes:   false,
		"--address 10.0.0.1:8001 --cluster n1=10.0.0.1:8001":                      true,
		"--address n1.example:8001 --cluster n1=n1.example:8001":                  true,
		"--address 10.0.0.1:8001":                                                 false,
		"--address 10.0.0.1:8001 --cluster n1=10.0.0.1:8001 --join 10.0.0.2:8001": false,
		"--address 10.0.0.1:8001" + threeNodes:                                    false,
		"--address 127.0.0.1:8001 --cluster n1=127.0.0.1:8001":                    false,
		"--address localhost:8001 --cluster n1=localhost:8001":                    false,
	} {
		f, err := parseServe(t, "--id n1 --data d --insecure "+flags)
		if got := f.config(nil).OnlyFounders; err != nil || got != want {
			t.Errorf("with %s, OnlyFounders is %v, with the error %v; want %v", flags, got, err, want)
		}
	}
}

func TestServe_RefusalOfAnAliasSuggestsLocalhost(t *testing.T) {
	_, err := parseServe(t, "--id n1 --data d --address localhost.localdomain:8001")
	if !strings.Contains(fmt.Sprint(err), "Use localhost ") {
		t.Errorf("the error is %v, want the advice to use localhost", err)
	}
}
