package conformance

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"leasehold/client"
	"leasehold/internal/process"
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
	process     *process.Process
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
			t.abortf("node %s exited: %s", n.id, strings.Join(n.process.Output(1), ""))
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
		address, err := process.FreeAddress()
		t.must(err, "choose a port for a node")
		n := &node{id: id, address: address}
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
			n.process.Kill()
		}
	}
}

// start starts a node, or restarts a node that was killed.
func (c *cluster) start(n *node) {
	cmd := exec.Command(c.t.config.Program, n.args...)
	cmd.Env = process.Environment()
	p, err := process.Start(cmd)
	c.t.must(err, "start node "+n.id)
	n.process = p
	for _, p := range n.proxies {
		c.t.must(p.reopen(), "reopen the port of node "+n.id)
	}
}

func (c *cluster) kill(n *node) {
	c.t.story.Notef("fault", "node %s is killed", n.id)
	c.t.record(Incident{Kind: NodeKilled, Node: n.id})
	n.process.Kill()
	for _, p := range n.proxies {
		p.close() // the port of a dead node refuses connections
	}
}

func (c *cluster) pause(n *node) {
	c.t.story.Notef("fault", "node %s is paused: it accepts connections and never responds", n.id)
	c.t.record(Incident{Kind: NodePaused, Node: n.id})
	n.paused = true
	n.process.Pause()
}

func (c *cluster) resume(n *node) {
	c.t.story.Notef("fault", "node %s resumes", n.id)
	n.paused = false
	n.process.Resume()
}

func (c *cluster) exitedNode() *node {
	for _, n := range c.nodes {
		if n.process.Exited() {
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
	running := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n.paused || n.process.Exited() })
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
