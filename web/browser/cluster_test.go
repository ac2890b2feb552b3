package browser_test

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/client/localcluster"
	"leasehold/internal/process"
)

// steady contains flags with long timeouts, for tests that an unplanned election would disturb. With
// these flags, a leader survives the stalls of a busy machine.
var steady = []string{"--heartbeat-timeout=2s", "--election-timeout=2s"}

// A cluster consists of leasehold processes named n1, n2, and so on. They end with the test.
type cluster struct {
	t         testing.TB
	local     *localcluster.Cluster // also finds the leader of nodes that scripts/cluster.sh has started
	nodes     []*node
	dir       string
	basePort  int
	client    *http.Client
	key       string   // the API key of the test's own requests
	scriptEnv []string // the environment of scripts/cluster.sh, or nil if the test starts the nodes
}

type node struct {
	*localcluster.Node
	cluster *cluster
	url     string
	bootID  string        // identifies the process from which trace was read; a restart changes it
	trace   []traceRecord // the records that have been read from /v1/trace so far
}

// startCluster starts nodes with the given flags, and waits until all of them are ready.
func startCluster(t testing.TB, size int, flags ...string) *cluster {
	t.Helper()
	c := newCluster(t, size, flags...)
	c.start()
	return c
}

// startScriptCluster starts three to five nodes through scripts/cluster.sh, as a user does. They run in
// lab mode (--lab), which enables fault injection and the trace of Raft messages. The web UI can also
// kill, pause and restart them.
func startScriptCluster(t testing.TB, size int, flags ...string) *cluster {
	t.Helper()
	c := newScriptCluster(t, size, flags...)
	c.script("start", fmt.Sprint(size))
	c.waitUntilReady()
	return c
}

// newScriptCluster prepares a cluster for scripts/cluster.sh without starting it.
func newScriptCluster(t testing.TB, size int, flags ...string) *cluster {
	t.Helper()
	c := newCluster(t, size)
	c.scriptEnv = append(process.Environment(),
		"LEASEHOLD="+program,
		"LEASEHOLD_CLUSTER_DIR="+c.dir,
		fmt.Sprint("LEASEHOLD_BASE_PORT=", c.basePort),
		"LEASEHOLD_SERVE_FLAGS="+strings.Join(flags, " "))
	t.Cleanup(func() { c.script("stop") }) // also stops paused and restarted nodes
	return c
}

// newCluster prepares a cluster without starting it.
func newCluster(t testing.TB, size int, flags ...string) *cluster {
	t.Helper()
	needChromium(t)
	basePort, err := process.FreeBasePort(9) // the web UI can add nodes
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, dir: t.TempDir(), basePort: basePort, client: &http.Client{Timeout: patience}}
	c.local, err = localcluster.New(localcluster.Config{Program: program, Dir: c.dir, Members: localcluster.Consecutive(basePort, size), Flags: flags})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.local.Nodes {
		c.nodes = append(c.nodes, &node{Node: n, cluster: c, url: "http://" + n.Address})
	}
	t.Cleanup(func() {
		c.local.Close()
		for _, n := range c.nodes {
			if t.Failed() {
				log := n.logFile()
				t.Logf("the log of %s ends with:\n%s", n.ID, log[max(0, len(log)-600):])
			}
		}
	})
	return c
}

// script runs a command of scripts/cluster.sh and returns its output.
func (c *cluster) script(args ...string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience) // the test's context ends before the cleanup
	defer cancel()
	command := exec.CommandContext(ctx, "../../scripts/cluster.sh", args...)
	command.Env, command.WaitDelay = c.scriptEnv, time.Second
	out, err := command.CombinedOutput()
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		c.t.Fatalf("cluster.sh %q: %v\n%s", args, err, out)
	}
	return string(out)
}

// start starts all nodes and waits until they are ready.
func (c *cluster) start() {
	c.t.Helper()
	for _, n := range c.nodes {
		n.start()
	}
	c.waitUntilReady()
}

// startGateway starts `leasehold gateway`, a proxy that serves the web UI and all nodes at one address,
// and returns its URL. The gateway discovers the other nodes through server. It ends with the test.
func (c *cluster) startGateway(server *node) string {
	c.t.Helper()
	address, err := process.FreeAddress()
	if err != nil {
		c.t.Fatal(err)
	}
	command := exec.CommandContext(c.t.Context(), program, "gateway", "--server", server.Address, "--bind", address)
	command.Stderr = c.t.Output()
	if err := command.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = command.Wait() }) // the end of the test's context kills the gateway
	gateway := &node{Node: server.Node, cluster: c, url: "http://" + address}
	eventually(c.t, func() error { return gateway.request("GET", "/livez", nil, nil) })
	return gateway.url
}

// waitUntilReady waits until every node is running and ready, which requires a leader.
func (c *cluster) waitUntilReady() {
	c.t.Helper()
	for _, n := range c.nodes {
		eventually(c.t, func() error { return n.request("GET", "/readyz", nil, nil) })
	}
}

// node returns the node with the given ID.
func (c *cluster) node(id string) *node {
	c.t.Helper()
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.ID == id })
	if i < 0 {
		c.t.Fatalf("the cluster has no node %q", id)
	}
	return c.nodes[i]
}

// others returns all nodes except the given ones.
func (c *cluster) others(except ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return slices.Contains(except, n) })
}

// leader waits until there is a leader in the highest term that any responding node reports, and
// returns that leader.
func (c *cluster) leader() (leader *node) {
	c.t.Helper()
	eventually(c.t, func() (err error) {
		leader, err = c.findLeader()
		return err
	})
	return leader
}

func (c *cluster) findLeader() (*node, error) {
	id := localcluster.LeaderOf(c.local.Statuses(context.Background()))
	if id == "" {
		return nil, errors.New("the cluster has no leader")
	}
	return c.node(id), nil
}

// call sends a request to the leader, and retries it until it succeeds.
func (c *cluster) call(method, path string, body, response any) {
	c.t.Helper()
	eventually(c.t, func() error {
		leader, err := c.findLeader()
		if err != nil {
			return err
		}
		return leader.request(method, path, body, response)
	})
}

// acquire acquires a lease for ten minutes and returns its token.
func (c *cluster) acquire(name, holder string) uint64 {
	c.t.Helper()
	var grant struct{ Token uint64 }
	c.call("POST", "/v1/acquire", map[string]any{"name": name, "holder": holder, "ttl_ms": 600_000, "request_id": cryptorand.Text()}, &grant)
	return grant.Token
}

// start starts the node's process, and waits until it responds.
func (n *node) start() {
	t := n.cluster.t
	t.Helper()
	if n.cluster.scriptEnv != nil {
		n.cluster.script("control", "start", n.ID)
	} else {
		log, err := os.OpenFile(n.Data+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		n.Log = log
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, func() error { return n.request("GET", "/livez", nil, nil) })
}

func (n *node) kill()   { n.control("kill", n.Kill) }
func (n *node) resume() { n.control("resume", n.Resume) }

// pause freezes the node, and waits until the signal has taken effect.
func (n *node) pause() {
	n.cluster.t.Helper()
	n.control("pause", n.Pause)
	eventually(n.cluster.t, func() error {
		if _, err := n.status(); err == nil {
			return fmt.Errorf("%s still responds", n.ID)
		}
		return nil
	})
}

// control runs a command of scripts/cluster.sh if the script has started the node, and otherwise
// calls direct.
func (n *node) control(command string, direct func()) {
	if n.cluster.scriptEnv != nil {
		n.cluster.script("control", command, n.ID)
	} else {
		direct()
	}
}

// logFile returns what all processes of the node have logged.
func (n *node) logFile() string {
	text, _ := os.ReadFile(n.Data + ".log") // missing if the node was never started
	return string(text)
}

type status struct {
	Role          string
	Term          uint64
	CommitIndex   uint64 `json:"commit_index"`
	AppliedIndex  uint64 `json:"applied_index"`
	LastIndex     uint64 `json:"last_index"`
	SnapshotIndex uint64 `json:"snapshot_index"`
	Faults        []struct{ Fault string }
	Peers         []peerStatus
}

type peerStatus struct {
	ID        string
	Reachable bool
}

// status reads /v1/status. It gives up quickly, because a paused node never responds.
func (n *node) status() (s status, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	err = n.requestContext(ctx, "GET", "/v1/status", nil, &s)
	return s, err
}

// waitUntil waits until the node's status meets a condition. The description completes a sentence that
// starts with the node's ID.
func (n *node) waitUntil(description string, condition func(status) bool) {
	n.cluster.t.Helper()
	eventually(n.cluster.t, func() error {
		s, err := n.status()
		if err == nil && !condition(s) {
			return fmt.Errorf("waiting until %s %s; its status is %+v", n.ID, description, s)
		}
		return err
	})
}

// waitUntilApplied waits until the node has applied an entry. A response from the leader does not prove
// that a particular follower has even received that entry.
func (n *node) waitUntilApplied(index uint64) {
	n.cluster.t.Helper()
	n.waitUntil(fmt.Sprint("has applied entry ", index), func(s status) bool { return s.AppliedIndex >= index })
}

type logEntry struct {
	Index, Term        uint64
	Kind, Name, Holder string
}

// raftLog returns the first 1,000 entries of this node's own Raft log.
func (n *node) raftLog() []logEntry {
	n.cluster.t.Helper()
	var page struct{ Entries []logEntry }
	eventually(n.cluster.t, func() error { return n.request("GET", "/v1/log?from=1&limit=1000", nil, &page) })
	return page.Entries
}

// request sends one request to the node. The body and the response are JSON, and either may be nil.
func (n *node) request(method, path string, body, response any) error {
	return n.requestContext(context.Background(), method, path, body, response)
}

func (n *node) requestContext(ctx context.Context, method, path string, body, response any) (err error) {
	var text []byte
	if body != nil {
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, n.url+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if key := n.cluster.key; key != "" {
		request.Header.Set("X-Leasehold-Key", key)
	}
	got, err := n.cluster.client.Do(request)
	if err != nil {
		return err
	}
	defer got.Body.Close()
	if text, err = io.ReadAll(got.Body); err != nil {
		return err
	}
	if got.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s on %s: %s: %s", method, path, n.ID, got.Status, text)
	}
	if response == nil {
		return nil
	}
	return json.Unmarshal(text, response)
}
