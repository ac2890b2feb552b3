package torture

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"leasehold/client"
	"leasehold/client/localcluster"
	"leasehold/httpapi/wire"
	"leasehold/torture/work"
)

// These are the settings of the nodes under test. Snapshots are frequent, so that a run takes many
// of them and a node that was down needs one to catch up.
const (
	heartbeatTimeout  = 500 * time.Millisecond
	snapshotThreshold = 64
	snapshotInterval  = time.Second
	trailingLogs      = 32
)

const (
	// responseTimeout limits the wait for a node's response. On a busy machine a response can take a
	// second, and a retry would not be faster.
	responseTimeout = 5 * time.Second
	// stateTimeout limits the wait for a node to start, for a leader, and for the nodes to converge.
	stateTimeout = 20 * time.Second
	// stopTimeout limits the wait for a node to exit on SIGTERM.
	stopTimeout = 5 * time.Second
)

type node = localcluster.Node

// cluster is the set of nodes under test, and their output.
type cluster struct {
	*localcluster.Cluster
	outputs map[*node]*output
}

// prepare creates the nodes without starting them. Their data and their output are under cfg.Out.
func prepare(cfg *Config) (*cluster, error) {
	members, err := chooseMembers(cfg.Nodes, cfg.Port)
	if err != nil {
		return nil, err
	}
	local, err := localcluster.New(localcluster.Config{
		Program: cfg.Program, Dir: filepath.Join(cfg.Out, "data"), Members: members, Timeout: stateTimeout,
		Client: client.Config{Timeout: responseTimeout, TryTimeout: responseTimeout},
		Flags: []string{
			"--lab", "--lab-seed", strconv.FormatUint(cfg.Seed, 10),
			"--heartbeat-timeout", heartbeatTimeout.String(), "--election-timeout", heartbeatTimeout.String(),
			"--snapshot-threshold", strconv.Itoa(snapshotThreshold), "--snapshot-interval", snapshotInterval.String(),
			"--trailing-logs", strconv.Itoa(trailingLogs),
			"--max-ttl", work.DefaultConfig().LongestTTL.String(), "--max-waiters", strconv.Itoa(work.DefaultConfig().Waiters),
		},
	})
	if err != nil {
		return nil, err
	}
	c := &cluster{local, make(map[*node]*output)}
	for _, n := range c.Nodes {
		o, err := newOutput(filepath.Join(cfg.Out, n.ID+".log"))
		if err != nil {
			c.close()
			return nil, err
		}
		c.outputs[n], n.Log = o, o
	}
	return c, nil
}

// chooseMembers returns members on consecutive ports from port, or on any free ports if port is 0.
func chooseMembers(count, port int) (localcluster.Members, error) {
	if port == 0 {
		return localcluster.Reserve(count)
	}
	members := localcluster.Consecutive(port-1, count)
	// If another cluster listened on these ports, the run would inject its faults into that cluster.
	for _, m := range members {
		l, err := net.Listen("tcp", m.Address)
		if err != nil {
			return nil, err
		}
		l.Close()
	}
	return members, nil
}

// open starts all nodes and waits until there is a leader.
func (c *cluster) open(ctx context.Context) error {
	for _, n := range c.Nodes {
		if err := c.startNode(ctx, n); err != nil {
			return err
		}
	}
	_, err := c.AwaitLeader(ctx)
	return err
}

// startNode starts a node and waits until it responds.
func (c *cluster) startNode(ctx context.Context, n *node) error {
	c.outputs[n].noteStart()
	if err := n.Start(); err != nil {
		return err
	}
	c.outputs[n].noteExit(n.Process())
	return c.AwaitResponse(ctx, n)
}

// close kills all processes.
func (c *cluster) close() {
	c.Close()
	for _, o := range c.outputs {
		o.close()
	}
}

func (c *cluster) ids() (ids []string) {
	for _, n := range c.Nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

// converged reports whether there is a leader, and all nodes have the same applied index.
func converged(all []wire.Status) bool {
	differs := func(s wire.Status) bool { return s.ID == "" || s.AppliedIndex != all[0].AppliedIndex }
	return !slices.ContainsFunc(all, differs) && localcluster.LeaderOf(all) != ""
}
