package conformance

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"leasehold/client"
)

// cluster is a cluster of real processes. Only the goroutine of its trial uses it.
type cluster struct {
	t     *trial
	nodes []*node
	// api reaches the nodes directly, so the faults of a driver's network do not affect it.
	api *client.API
}

type node struct {
	id, address string
	args        []string
	process     *process
	paused      bool
	proxies     []*proxy // one for each network that leads to this node
}

// startCluster starts one node for each ID. config holds the TLS settings and the key that flags
// require.
func (t *trial) startCluster(ids []string, config client.Config, flags ...string) *cluster {
	for attempt := 1; ; attempt++ {
		c := t.newCluster(ids, config, flags)
		t.onCleanup(c.stop)
		for _, n := range c.nodes {
			c.start(n)
		}
		t.poll(startTimeout, func() bool { return c.exitedNode() != nil || c.findLeader() != nil })
		n := c.exitedNode()
		if n == nil {
			c.leader()
			return c
		}
		// Another program may have taken the port since it was found to be free.
		if attempt == 3 {
			t.abortf("node %s exited: %s", n.id, strings.Join(n.process.stderr.lines(1), ""))
		}
		c.stop()
	}
}

func (t *trial) newCluster(ids []string, config client.Config, flags []string) *cluster {
	dir, err := os.MkdirTemp(t.dir, "cluster")
	t.must(err, "create a data directory")
	c := &cluster{t: t}
	var members []string
	for _, id := range ids {
		l, err := listenOnFreePort()
		t.must(err, "choose a port for a node")
		n := &node{id: id, address: l.Addr().String()}
		l.Close()
		c.nodes, members = append(c.nodes, n), append(members, id+"="+n.address)
		config.Servers = append(config.Servers, n.address)
	}
	for _, n := range c.nodes {
		n.args = append([]string{
			"serve", "--id", n.id, "--address", n.address, "--data", filepath.Join(dir, n.id),
			"--cluster", strings.Join(members, ","), "--log-level", "warn",
		}, flags...)
	}
	c.api, err = client.NewAPI(config)
	t.must(err, "create the suite's own client")
	return c
}

func (c *cluster) stop() {
	c.api.Close()
	for _, n := range c.nodes {
		if n.process != nil {
			n.process.kill()
		}
	}
}

// start starts a node, or restarts a node that was killed.
func (c *cluster) start(n *node) {
	cmd := exec.Command(c.t.config.Program, n.args...)
	cmd.Env = environment()
	p, err := startProcess(cmd)
	c.t.must(err, "start node "+n.id)
	n.process = p
	for _, p := range n.proxies {
		c.t.must(p.reopen(), "reopen the port of node "+n.id)
	}
}

func (c *cluster) kill(n *node) {
	c.t.story.notef("fault", "node %s is killed", n.id)
	n.process.kill()
	for _, p := range n.proxies {
		p.close() // the port of a dead node refuses connections
	}
}

func (c *cluster) pause(n *node) {
	c.t.story.notef("fault", "node %s is paused: it accepts connections and never responds", n.id)
	n.paused = true
	n.process.pause()
}

func (c *cluster) resume(n *node) {
	c.t.story.notef("fault", "node %s resumes", n.id)
	n.paused = false
	n.process.resume()
}

func (c *cluster) exitedNode() *node {
	for _, n := range c.nodes {
		if n.process.hasExited() {
			return n
		}
	}
	return nil
}

// leader waits until all running nodes follow the same running leader, and returns it.
func (c *cluster) leader() *node {
	var leader *node
	if !c.t.poll(startTimeout, func() bool { leader = c.findLeader(); return leader != nil }) {
		c.t.abortf("the nodes elected no leader within %v", startTimeout)
	}
	return leader
}

func (c *cluster) findLeader() *node {
	running := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n.paused || n.process.hasExited() })
	var leader *node
	for _, n := range running {
		ctx, cancel := context.WithTimeout(c.t.ctx, time.Second)
		status, err := c.api.Status(ctx, n.address)
		cancel()
		if err != nil || status.Leader == nil || status.ClusterID == "" {
			return nil
		}
		i := slices.IndexFunc(running, func(n *node) bool { return n.id == status.Leader.ID })
		if i < 0 || leader != nil && leader != running[i] {
			return nil
		}
		leader = running[i]
	}
	return leader
}

// followersFirst returns the nodes in an order in which a client must follow a redirect.
func (c *cluster) followersFirst() []*node {
	leader := c.leader()
	return append(slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n == leader }), leader)
}

// The suite uses the ports below the range from which the system assigns ports to outgoing
// connections, so that a port stays free while its node is down. It takes them in turn, so that no
// two trials get the same port.
const firstPort, portCount = 30000, 2768

var (
	portOffset = rand.IntN(portCount) // separates suites that run at the same time
	portsTaken atomic.Int64
)

func listenOnFreePort() (net.Listener, error) {
	for range portCount {
		port := firstPort + (portOffset+int(portsTaken.Add(1)))%portCount
		if l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			return l, nil
		}
	}
	return nil, fmt.Errorf("no port from %d to %d is free", firstPort, firstPort+portCount-1)
}

// environment returns this process's environment without the variables that configure leasehold,
// which could point a driver at one of the user's own clusters.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "LEASEHOLD_") })
}
