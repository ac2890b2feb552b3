package localcluster

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"leasehold/httpapi/wire"
	"leasehold/internal/process"
)

// The tests of cli, torture and the conformance suite use this package with real nodes.

func TestServeArgs_HaveTheStandardOrder(t *testing.T) {
	members := Consecutive(8000, 2)
	want := strings.Fields("serve --id n2 --address 127.0.0.1:8002 --data d --cluster n1=127.0.0.1:8001,n2=127.0.0.1:8002")
	if got := ServeArgs(members[1], "d", members); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLeaderOf_IgnoresADeposedLeader(t *testing.T) {
	old := wire.Status{ID: "n1", Role: "leader", Term: 2}
	for want, statuses := range map[string][]wire.Status{
		"n1": {{ID: "n2", Role: "follower", Term: 2}, old, {}},
		"n2": {{ID: "n2", Role: "leader", Term: 3}, old},
		"":   {old, {ID: "n2", Role: "candidate", Term: 3}},
	} {
		if got := LeaderOf(statuses); got != want {
			t.Errorf("got the leader %q, want %q", got, want)
		}
	}
}

// newScriptCluster prepares one node that runs a shell script instead of leasehold.
func newScriptCluster(script string) (*Cluster, error) {
	members, err := Reserve(1)
	if err != nil {
		return nil, err
	}
	c, err := New(Config{Program: "sh", Members: members})
	if err == nil {
		c.Nodes[0].Args = []string{"-c", script}
	}
	return c, err
}

func TestStart_ReportsTheLastLineOfANodeThatExits(t *testing.T) {
	if !process.Supported {
		t.Skip("needs a Unix system")
	}
	c, err := newScriptCluster("echo first; echo last >&2; exit 1")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var log strings.Builder
	c.Nodes[0].Log = &log
	if err := c.Start(t.Context()); !errors.Is(err, ErrExited) || err.Error() != "node n1 exited: last" {
		t.Errorf("Start returned %v, want ErrExited with the node's last line", err)
	}
	if log.String() != "first\nlast\n" {
		t.Errorf("the log is %q, want both lines of the node", &log)
	}
}

func TestStart_DoesNotMistakeAnotherNodeForItsOwn(t *testing.T) {
	if !process.Supported {
		t.Skip("needs a shell")
	}
	c, err := newScriptCluster("sleep 0.3; echo the port is in use; exit 1")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	l, err := net.Listen("tcp", c.Members[0].Address)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(wire.Status{ID: "n1", Role: "leader", Term: 2, UptimeMillis: 3_600_000})
	}))
	if err := c.Start(t.Context()); !errors.Is(err, ErrExited) {
		t.Errorf("got %v, want the exit of the node", err)
	}
	if got := c.Statuses(t.Context())[0].ID; got != "n1" {
		t.Errorf("the other node responds with the ID %q", got)
	}
}
