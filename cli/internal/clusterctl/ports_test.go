package clusterctl

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"leasehold/client"
	"leasehold/internal/process"
)

// clusterWithListener returns a stopped cluster of three nodes. Another program listens on the port of n1,
// and nobody listens on the other ports.
func clusterWithListener(t *testing.T) *cluster {
	t.Helper()
	base, err := process.FreeBasePort(3)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{ctx: t.Context(), dir: t.TempDir(), basePort: base, nodes: firstNodes(3)}
	c.Getenv = func(name string) string { return map[string]string{directoryVariable: c.dir}[name] }
	if err := c.writeSize(); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", c.address("n1"))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.NotFoundHandler()}
	go server.Serve(listener)
	t.Cleanup(func() { listener.Close(); server.Close() })
	if c.api, err = client.NewAPI(client.Config{Servers: []string{c.address("n1")}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.api.Close() })
	return c
}

func TestDefaultServers_KeepTheClustersOfOneMachineApart(t *testing.T) {
	const defaults = "[127.0.0.1:8001 127.0.0.1:8002 127.0.0.1:8003]"
	taken := clusterWithListener(t)
	base, onBase := strconv.Itoa(taken.basePort), fmt.Sprint(taken.addresses(taken.nodes))
	silent := []nodeProcess{{OtherUser: "alice", id: "n2", address: taken.address("n2"), flags: flagList{"--lab"}}}
	node := func(user string, flags ...string) []nodeProcess {
		return []nodeProcess{{OtherUser: user, id: "n1", address: taken.address("n1"), data: "/elsewhere/n1", flags: flags}}
	}
	for name, test := range map[string]struct {
		size, basePort string
		isNamed        bool // LEASEHOLD_CLUSTER_DIR is set
		machine        []nodeProcess
		addresses, err string
	}{
		"no cluster":                      {addresses: defaults},
		"no cluster, but a base port":     {basePort: "8100", machine: node("alice", "--lab"), addresses: "[127.0.0.1:8101 127.0.0.1:8102 127.0.0.1:8103]"},
		"an unrelated file":               {size: "XL", addresses: defaults},
		"own cluster on other ports":      {size: "2 8100\nn1 n4\n", machine: node("alice", "--lab"), addresses: "[127.0.0.1:8101 127.0.0.1:8104]"},
		"own cluster in another checkout": {basePort: base, machine: node("", "--lab"), addresses: onBase},
		"a service":                       {size: "3 " + base, machine: node("leasehold"), addresses: onBase},
		"only a classmate's cluster":      {basePort: base, machine: node("alice", "--lab"), addresses: onBase, err: "cluster of user alice"},
		"ports taken by another checkout": {size: "3 " + base, machine: node("", "--lab"), addresses: onBase, err: "elsewhere"},
		"ports taken by a classmate":      {size: "3 " + base, machine: node("alice", "--lab"), addresses: onBase, err: "cluster of user alice"},
		"nobody listens":                  {size: "3 " + base, machine: silent, addresses: onBase},
		"no cluster, and nobody listens":  {basePort: base, machine: silent, addresses: onBase},
		"another base port":               {size: "3 " + base, basePort: "8100", addresses: onBase, err: "LEASEHOLD_BASE_PORT is 8100"},
		"a named directory is empty":      {isNamed: true, addresses: defaults, err: "there is no cluster in"},
		"a named cluster has stopped":     {isNamed: true, size: "3 " + base, addresses: onBase, err: "another program listens"},
	} {
		root := t.TempDir()
		t.Chdir(root)
		d := directory{dir: filepath.Join(root, "data", "cluster")}
		if err := os.MkdirAll(d.dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if test.size != "" {
			if err := d.write("size", test.size); err != nil {
				t.Fatal(err)
			}
		}
		env := map[string]string{basePortVariable: test.basePort}
		if test.isNamed {
			env[directoryVariable] = d.dir
		}
		c := cluster{Getenv: func(name string) string { return env[name] }}
		got := c.defaultServers(func() []nodeProcess { return test.machine })
		if fmt.Sprint(got.Addresses) != test.addresses || (got.Err == nil) != (test.err == "") || !strings.Contains(fmt.Sprint(got.Err), test.err) {
			t.Errorf("%s: got %+v, want the addresses %s and the error %q", name, got, test.addresses, test.err)
		}
	}
}

func TestDefaultServers_AdviseStartingOnlyIfNoNodeIsLive(t *testing.T) {
	d := directory{}
	d.dir, _ = canonical(t.TempDir())
	if err := d.write("size", "3 8000"); err != nil {
		t.Fatal(err)
	}
	for want, machine := range map[string][]nodeProcess{
		"are not running; start them":                    nil,
		"served the request in time; to see why, run \"": {{Paused: true, id: "n1", data: d.path("n1")}},
	} {
		c := cluster{Getenv: func(name string) string { return map[string]string{directoryVariable: d.dir}[name] }}
		if got := c.defaultServers(func() []nodeProcess { return machine }).Advice; !strings.Contains(got, want) {
			t.Errorf("with %d live nodes, the advice is %q, want %q", len(machine), got, want)
		}
	}
}

func TestDescribeListener_AdvisesASignalThatStopsTheNode(t *testing.T) {
	c := clusterWithListener(t)
	for isPaused, want := range map[bool]string{false: "kill ", true: "kill -9 "} {
		want += strconv.Itoa(os.Getpid())
		orphan := nodeProcess{PID: os.Getpid(), Paused: isPaused, id: "n1", address: c.address("n1"), data: "/deleted/n1"}
		if got := c.describeListener("n1", []nodeProcess{orphan}); !strings.HasSuffix(got, want) {
			t.Errorf("paused=%v: got %q, want the advice %q", isPaused, got, want)
		}
	}
}

func TestReportOtherServers_WarnsUnlessTheVariableNamesThisCluster(t *testing.T) {
	for servers, warns := range map[string]bool{
		"": false, " ": false, "127.0.0.1:8001,http://localhost:8002": false, "127.0.0.1:8100": false,
		"10.0.0.1:8001": true, "127.0.0.1:9001": true, "127.0.0.1:8001,10.0.0.1:8001": true,
	} {
		var stderr strings.Builder
		c := &cluster{basePort: defaultBasePort, nodes: firstNodes(3), Stderr: &stderr}
		c.Getenv = func(name string) string { return map[string]string{serversVariable: servers}[name] }
		if c.reportOtherServers(); strings.Contains(stderr.String(), serversVariable) != warns {
			t.Errorf("with the servers %q, the start prints %q; want a warning: %v", servers, stderr.String(), warns)
		}
	}
}
