package clients_test

import (
	"flag"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"strconv"
	"testing"

	"leasehold/cli"
	"leasehold/client"
	"leasehold/client/localcluster"
	"leasehold/httpapi/wire"
	"leasehold/supervise"
)

// TestMain lets the test binary serve as a node.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		os.Exit(cli.Main(os.Args))
	}
	// A child process inherits an ignored signal, as under nohup, but not a handler.
	for _, sig := range supervise.StopSignals {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
	_ = flag.Set("test.parallel", "8") // the tests mostly wait; the command line overrides this
	m.Run()
}

type cluster struct {
	*localcluster.Cluster
	address string // the address of the first node
}

// startCluster starts real nodes, and waits until they serve requests.
func startCluster(t *testing.T, size int) cluster {
	t.Helper()
	program, err := os.Executable()
	check(t, err)
	members, err := localcluster.Reserve(size)
	check(t, err)
	c, err := localcluster.New(localcluster.Config{
		Program: program, Dir: t.TempDir(), Members: members, Client: client.Config{Timeout: testTimeout},
		Flags: []string{"--heartbeat-timeout", "300ms", "--election-timeout", "300ms"},
	})
	check(t, err)
	for _, n := range c.Nodes {
		n.Log = t.Output()
	}
	t.Cleanup(c.Close)
	check(t, c.Start(t.Context()))
	_, err = c.API.Lease(t.Context(), "any", client.Linearizable)
	check(t, err)
	return cluster{c, members[0].Address}
}

func (c cluster) stopLeader(t *testing.T) {
	t.Helper()
	leader, err := c.AwaitLeader(t.Context())
	check(t, err)
	leader.Stop(testTimeout)
	if state := leader.Process().State(); !state.Success() {
		t.Fatalf("the leader ended with %v, want exit code 0", state)
	}
}

func (c cluster) revoke(t *testing.T, name, token string) {
	t.Helper()
	number, err := strconv.ParseUint(token, 10, 64)
	check(t, err)
	_, err = c.API.Revoke(t.Context(), wire.RevokeRequest{Name: name, Token: number, Reason: "for the test"})
	check(t, err)
}

func (c cluster) wasReleased(t *testing.T, name string) {
	t.Helper()
	l, err := c.API.Lease(t.Context(), name, client.Linearizable)
	check(t, err)
	if l.State != "free" || l.Waiters != 0 || l.Last == nil || l.Last.How != "released" {
		t.Errorf("the lease is %+v, want it released", l)
	}
}

// silentServer returns the address of a server that accepts connections but never responds, like a
// paused node.
func silentServer(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0") // the kernel completes connections without a call of Accept
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

// fakeServer returns the URL of a server with the given handler.
func fakeServer(t *testing.T, handler http.HandlerFunc) string {
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.URL
}

// unusedAddress returns a reserved address on which nothing listens.
func unusedAddress(t *testing.T) string {
	t.Helper()
	members, err := localcluster.Reserve(1)
	check(t, err)
	return members[0].Address
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
