package clustertest

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/faults/lab"
	"leasehold/transport/memory"
)

// Options configures a [Cluster].
type Options struct {
	// Configure, if set, changes the configuration of every node.
	Configure func(*cluster.Config)
	// Serve, if set, returns the HTTP handler of a node.
	Serve func(*cluster.Node) http.Handler
	// ServeOn, if set, is used instead of Serve. It serves HTTP on the listener of a node until the
	// returned Closer is closed. Use it for a server that needs access to its connections.
	ServeOn func(*cluster.Node, net.Listener) io.Closer
	// Lab enables lab mode: every node gets a fault injector. See [Cluster.Lab].
	Lab bool
	// Seed seeds the random choices of the fault injectors.
	Seed uint64
}

// Cluster is a set of nodes n1, n2, … on one in-memory network.
type Cluster struct {
	Net *memory.Network

	t     testing.TB
	opts  Options
	ids   []string
	peers []cluster.Peer
	disks map[string]*Disk

	mu    sync.Mutex               // guards the fields below
	nodes map[string]*cluster.Node // the running nodes, by node ID
	labs  map[string]*lab.Injector // the injector from the latest start of each node
	https map[string]io.Closer
}

// New starts a cluster of size nodes. Call it inside a synctest bubble.
func New(t testing.TB, size int, opts Options) *Cluster {
	t.Helper()
	c := Prepare(t, size, opts)
	for _, id := range c.ids {
		c.Start(id)
	}
	return c
}

// Prepare creates a cluster of size nodes with empty disks, but starts no node.
func Prepare(t testing.TB, size int, opts Options) *Cluster {
	c := &Cluster{
		Net: memory.New(), t: t, opts: opts,
		disks: make(map[string]*Disk),
		nodes: make(map[string]*cluster.Node),
		labs:  make(map[string]*lab.Injector),
		https: make(map[string]io.Closer),
	}
	for i := range size {
		id := fmt.Sprintf("n%d", i+1)
		c.ids = append(c.ids, id)
		c.peers = append(c.peers, cluster.Peer{ID: id, Address: AddressOf(id)})
		c.disks[id] = NewDisk()
	}
	t.Cleanup(c.finish)
	return c
}

// AddressOf returns the address on which a node listens.
func AddressOf(id string) string { return id + ":8000" }

// Start starts a node on its disk, and fails the test if the node does not start.
func (c *Cluster) Start(id string) *cluster.Node {
	c.t.Helper()
	n, err := c.TryStart(id)
	if err != nil {
		c.t.Fatalf("start %s: %v", id, err)
	}
	return n
}

// TryStart is like [Cluster.Start], but returns an error instead of failing the test.
func (c *Cluster) TryStart(id string) (*cluster.Node, error) {
	cfg := cluster.DefaultConfig()
	cfg.ID, cfg.Address, cfg.Founders = id, AddressOf(id), c.peers
	if !slices.ContainsFunc(c.peers, func(p cluster.Peer) bool { return p.ID == id }) {
		cfg.Founders = nil
		for _, p := range c.peers {
			cfg.Join = append(cfg.Join, p.Address)
		}
	}
	cfg.Disk, cfg.Network = c.disks[id], c.Net.Host(AddressOf(id))
	cfg.Logger = logger(id)
	if c.opts.Lab {
		cfg.Lab = lab.New(cfg.Logger, c.opts.Seed+uint64(slices.Index(c.ids, id)))
	}
	if c.opts.Configure != nil {
		c.opts.Configure(&cfg)
	}
	n, err := cluster.Open(cfg)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[id] = n
	c.labs[id] = cfg.Lab
	switch {
	case c.opts.ServeOn != nil:
		c.https[id] = c.opts.ServeOn(n, n.HTTP())
	case c.opts.Serve != nil:
		server := &http.Server{Handler: c.opts.Serve(n)}
		c.https[id] = server
		go server.Serve(n.HTTP())
	}
	return n, nil
}

// Stop shuts a node down gracefully, as SIGTERM does.
func (c *Cluster) Stop(id string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := c.Node(id).StepDown(ctx); err != nil {
		c.t.Logf("%s failed to step down: %v", id, err)
	}
	c.close(id)
}

// Crash stops a node in a way that looks like kill -9 to the other nodes: messages that the node
// has not sent yet are never sent. Its completed writes stay on its disk. Errors from closing the
// node are ignored, because a killed process reports none.
func (c *Cluster) Crash(id string) {
	c.Net.Crash(AddressOf(id))
	_ = c.end(id)
	c.disks[id].Release()
}

// Close closes a node without transferring its leadership first.
func (c *Cluster) Close(id string) {
	c.t.Helper()
	c.close(id)
}

// Wipe replaces the disk of a stopped node with an empty disk.
func (c *Cluster) Wipe(id string) { c.disks[id] = NewDisk() }

// Add creates another node. When that node is started, it asks the initial members to let it join.
func (c *Cluster) Add(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ids = append(c.ids, id)
	c.disks[id] = NewDisk()
}

// Disk returns the disk of a node.
func (c *Cluster) Disk(id string) *Disk { return c.disks[id] }

// SetDisk replaces the disk of a stopped node.
func (c *Cluster) SetDisk(id string, d *Disk) { c.disks[id] = d }

func (c *Cluster) close(id string) {
	c.t.Helper()
	if err := c.end(id); err != nil {
		c.t.Errorf("close %s: %v", id, err)
	}
}

func (c *Cluster) end(id string) error {
	c.mu.Lock()
	n, server := c.nodes[id], c.https[id]
	delete(c.nodes, id)
	delete(c.https, id)
	c.mu.Unlock()
	if server != nil {
		server.Close()
	}
	return n.Close()
}

// Node returns the node with the given ID, or nil if that node is not running.
func (c *Cluster) Node(id string) *cluster.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[id]
}

// Lab returns the fault injector of a node. Each start of the node creates a new injector.
func (c *Cluster) Lab(id string) *lab.Injector {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.labs[id]
}

// Running returns the IDs of the running nodes, in order.
func (c *Cluster) Running() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var ids []string
	for _, id := range c.ids {
		if c.nodes[id] != nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// Leader waits until exactly one running node serves as leader, and returns that node. If IDs are
// given, it considers only those nodes. It fails the test after 30 virtual seconds.
func (c *Cluster) Leader(among ...string) *cluster.Node {
	c.t.Helper()
	var leader *cluster.Node
	c.Until("a leader serves", func() bool {
		leader = nil
		for _, id := range c.Running() {
			if len(among) > 0 && !slices.Contains(among, id) {
				continue
			}
			n := c.Node(id)
			if n == nil {
				continue // the node has just crashed
			}
			if n.Status().Role == cluster.Leader && n.Ready() == nil {
				if leader != nil {
					return false
				}
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

// Follower returns a running node that is not the leader.
func (c *Cluster) Follower() *cluster.Node {
	c.t.Helper()
	leader := c.Leader()
	for _, id := range c.Running() {
		if n := c.Node(id); n != leader {
			return n
		}
	}
	c.t.Fatal("no follower is running")
	return nil
}

// Isolate cuts a node off from all the others.
func (c *Cluster) Isolate(id string) { c.Net.Isolate(AddressOf(id)) }

// Cut blocks the traffic from one node to another, in that direction only.
func (c *Cluster) Cut(from, to string) { c.Net.Cut(AddressOf(from), AddressOf(to)) }

// Delay sets the latency of all future traffic from one node to another.
func (c *Cluster) Delay(from, to string, d time.Duration) {
	c.Net.Delay(AddressOf(from), AddressOf(to), d)
}

// DelayAll sets the latency of every link between two nodes.
func (c *Cluster) DelayAll(d time.Duration) {
	for _, from := range c.ids {
		for _, to := range c.ids {
			if from != to {
				c.Delay(from, to, d)
			}
		}
	}
}

// Heal restores every link and, in lab mode, ends all injected faults.
func (c *Cluster) Heal() {
	c.Net.HealAll()
	if !c.opts.Lab {
		return
	}
	for _, id := range c.Running() {
		c.Lab(id).HealAll()
	}
}

// Until waits until ok returns true. After 30 virtual seconds it fails the test, and prints what as
// the description of the condition.
func (c *Cluster) Until(what string, ok func() bool) {
	c.t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for !ok() {
		if time.Now().After(deadline) {
			for _, id := range c.Running() {
				c.t.Logf("%s: %+v", id, c.Node(id).Status())
			}
			c.t.Fatalf("condition not met after 30 s: %s", what)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// logger returns a logger that writes to standard error if LEASEHOLD_TEST_LOG is set to a log
// level, and discards its output otherwise.
func logger(id string) hclog.Logger {
	level := os.Getenv("LEASEHOLD_TEST_LOG")
	if level == "" {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Name: id, Level: hclog.LevelFromString(level), Output: os.Stderr})
}
