// Package localcluster runs "leasehold serve" as child processes on the loopback interface, for
// tools and tests that kill, pause and restart real nodes. On Linux the nodes never outlive this
// program, even if it is killed. Start reading at [New].
package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// ErrExited means that a node exited while the caller waited for it to start.
var ErrExited = errors.New("exited")

const (
	pollInterval  = 20 * time.Millisecond
	statusTimeout = 2 * time.Second // after this time a node counts as not responding
)

// Config describes a cluster.
type Config struct {
	Program string // path of the leasehold binary
	Dir     string // parent of the data directories, which are named after the node IDs
	Members Members
	Flags   []string      // additional flags of serve
	Env     []string      // environment of the nodes; nil means that of this program
	Client  client.Config // settings of Cluster.API, except for the servers
	Timeout time.Duration // limit for each wait; 0 means one minute
}

// Cluster is a set of nodes.
type Cluster struct {
	Members Members
	Nodes   []*Node     // in the order of Members
	API     *client.API // connects directly to the nodes
	timeout time.Duration
}

// New prepares a cluster without starting it. The caller must call [Cluster.Close].
func New(cfg Config) (*Cluster, error) {
	cfg.Client.Servers = cfg.Members.Addresses()
	api, err := client.NewAPI(cfg.Client)
	if err != nil {
		return nil, err
	}
	c := &Cluster{Members: cfg.Members, API: api, timeout: cmp.Or(cfg.Timeout, time.Minute)}
	for _, m := range cfg.Members {
		data := filepath.Join(cfg.Dir, m.ID)
		args := append(ServeArgs(m, data, cfg.Members), cfg.Flags...)
		c.Nodes = append(c.Nodes, &Node{Member: m, Data: data, Program: cfg.Program, Args: args, env: cfg.Env})
	}
	return c, nil
}

// Start starts all nodes, and waits until they respond and have a leader. It returns [ErrExited] if a
// node exits first.
func (c *Cluster) Start(ctx context.Context) error {
	for _, n := range c.Nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	for _, n := range c.Nodes {
		if err := c.AwaitResponse(ctx, n); err != nil {
			return err
		}
	}
	var exited error
	err := c.Await(ctx, "a leader", func(statuses []wire.Status) bool {
		for _, n := range c.Nodes {
			exited = cmp.Or(exited, n.exitError())
		}
		return exited != nil || LeaderOf(statuses) != ""
	})
	return cmp.Or(exited, err)
}

// Close kills all nodes. It leaves their data directories in place.
func (c *Cluster) Close() {
	c.API.Close()
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// Node returns the node with this ID, or nil.
func (c *Cluster) Node(id string) *Node {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

// Statuses returns the status of each node, in the order of c.Nodes. The status of a node that does
// not respond is the zero value.
func (c *Cluster) Statuses(ctx context.Context) []wire.Status {
	all := make([]wire.Status, len(c.Nodes))
	var requests sync.WaitGroup
	for i, n := range c.Nodes {
		if !n.Paused() {
			requests.Go(func() { all[i], _ = c.status(ctx, n) })
		}
	}
	requests.Wait()
	return all
}

func (c *Cluster) status(ctx context.Context, n *Node) (wire.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return c.API.Status(ctx, n.Address)
}

// LeaderOf returns the ID of the node that leads the highest term, or "" if that term has no leader.
// A leader of an earlier term has been deposed, although it may not know that yet.
func LeaderOf(statuses []wire.Status) (id string) {
	var term uint64
	for _, s := range statuses {
		if s.Term > term {
			id, term = "", s.Term
		}
		if s.Term == term && s.Role == "leader" {
			id = s.ID
		}
	}
	return id
}

// AwaitLeader waits until [LeaderOf] finds a leader, and returns it.
func (c *Cluster) AwaitLeader(ctx context.Context) (leader *Node, err error) {
	err = c.Await(ctx, "a leader", func(statuses []wire.Status) bool {
		leader = c.Node(LeaderOf(statuses))
		return leader != nil
	})
	return leader, err
}

// Await polls the statuses until reached returns true. The error for a timeout mentions what.
func (c *Cluster) Await(ctx context.Context, what string, reached func([]wire.Status) bool) error {
	if c.poll(ctx, func() bool { return reached(c.Statuses(ctx)) }) {
		return nil
	}
	return cmp.Or(context.Cause(ctx), fmt.Errorf("the cluster did not reach the expected state (%s) within %v", what, c.timeout))
}

// AwaitResponse waits until a node that has been started responds. It returns [ErrExited] if the
// process exits first.
func (c *Cluster) AwaitResponse(ctx context.Context, n *Node) (err error) {
	c.poll(ctx, func() bool {
		var status wire.Status
		// If another node has the port, this node will exit shortly.
		if status, err = c.status(ctx, n); err == nil && (status.ID != n.ID || status.UptimeMillis > time.Since(n.started).Milliseconds()) {
			err = fmt.Errorf("another node is listening on %s", n.Address)
		}
		return err == nil || !n.Running()
	})
	switch {
	case err == nil:
		return nil
	case !n.Running():
		return n.exitError()
	}
	return cmp.Or(context.Cause(ctx), fmt.Errorf("node %s did not respond within %v: %w", n.ID, c.timeout, err))
}

// poll reports whether done returned true before the timeout and before ctx ended.
func (c *Cluster) poll(ctx context.Context, done func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	for !done() {
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return false
		}
	}
	return true
}
