package clusterctl

import (
	"fmt"
	"strings"
	"testing"

	"leasehold/internal/process"
)

func TestDefaultServers_KeepTheClustersOfOneMachineApart(t *testing.T) {
	const defaults = "[127.0.0.1:8001 127.0.0.1:8002 127.0.0.1:8003]"
	node := func(user string, flags ...string) []nodeProcess {
		return []nodeProcess{{Info: process.Info{OtherUser: user}, id: "n1", address: "127.0.0.1:8001", data: "/elsewhere/n1", flags: flags}}
	}
	for name, test := range map[string]struct {
		size, basePort          string
		machine                 []nodeProcess
		addresses, warning, err string
	}{
		"no cluster":                      {addresses: defaults},
		"no cluster, but a base port":     {basePort: "8100", machine: node("alice", "--lab"), addresses: "[127.0.0.1:8101 127.0.0.1:8102 127.0.0.1:8103]"},
		"an unrelated file":               {size: "XL", addresses: defaults},
		"own cluster on other ports":      {size: "2 8100\nn1 n4\n", machine: node("alice", "--lab"), addresses: "[127.0.0.1:8101 127.0.0.1:8104]"},
		"own cluster in another checkout": {machine: node("", "--lab"), addresses: defaults},
		"a service":                       {size: "3 8000", machine: node("leasehold"), addresses: defaults},
		"only a classmate's cluster":      {machine: node("alice", "--lab"), addresses: defaults, warning: "cluster of user alice"},
		"ports taken by another checkout": {size: "3 8000", machine: node("", "--lab"), addresses: defaults, warning: "elsewhere"},
		"ports taken by a classmate":      {size: "3 8000", machine: node("alice", "--lab"), addresses: defaults, err: "cluster of user alice"},
	} {
		d := directory{dir: t.TempDir()}
		if test.size != "" {
			if err := d.write("size", test.size); err != nil {
				t.Fatal(err)
			}
		}
		c := cluster{Options: Options{Getenv: func(name string) string {
			return map[string]string{directoryVariable: d.dir, basePortVariable: test.basePort}[name]
		}}}
		got := c.defaultServers(func() []nodeProcess { return test.machine })
		if fmt.Sprint(got.Addresses) != test.addresses ||
			(got.Warning == "") != (test.warning == "") || !strings.Contains(got.Warning, test.warning) ||
			(got.Err == nil) != (test.err == "") || !strings.Contains(fmt.Sprint(got.Err), test.err) {
			t.Errorf("%s: got %+v, want the addresses %s, warning %q and error %q", name, got, test.addresses, test.warning, test.err)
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
		"served the request in time; to see why, run \"": {{Info: process.Info{Paused: true}, id: "n1", data: d.path("n1")}},
	} {
		c := cluster{Options: Options{Getenv: func(name string) string { return map[string]string{directoryVariable: d.dir}[name] }}}
		if got := c.defaultServers(func() []nodeProcess { return machine }).Advice; !strings.Contains(got, want) {
			t.Errorf("with %d live nodes, the advice is %q, want %q", len(machine), got, want)
		}
	}
}

func TestDescribeListener_AdvisesASignalThatStopsTheNode(t *testing.T) {
	var c cluster
	c.basePort = defaultBasePort
	for isPaused, want := range map[bool]string{false: "kill 42", true: "kill -9 42"} {
		orphan := nodeProcess{Info: process.Info{PID: 42, Paused: isPaused}, id: "n1", address: c.address("n1"), data: "/deleted/n1"}
		if got := c.describeListener("n1", []nodeProcess{orphan}); !strings.HasSuffix(got, want) {
			t.Errorf("paused=%v: got %q, want the advice %q", isPaused, got, want)
		}
	}
}
