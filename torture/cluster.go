package torture

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"leasehold/client"
)

// responseTimeout limits the wait for a node's response. On a busy machine a response can take a
// second, and a retry would not be faster.
const responseTimeout = 5 * time.Second

// cluster is the set of nodes under test.
type cluster struct {
	nodes []*node
	api   *client.API // for requests that are not part of the workload

	mu     sync.Mutex // guards closed
	closed bool
}

// prepare creates the nodes without starting them. No process can be started after ctx has ended.
func prepare(ctx context.Context, cfg *Config) (*cluster, error) {
	addresses, err := freeAddresses(cfg.Nodes, cfg.Port)
	if err != nil {
		return nil, err
	}
	var members []string
	for i, address := range addresses {
		members = append(members, fmt.Sprintf("n%d=%s", i+1, address))
	}
	start := starter(ctx.Done())
	c := new(cluster)
	for i, address := range addresses {
		n, err := newNode(cfg, fmt.Sprintf("n%d", i+1), address, strings.Join(members, ","), cfg.Out, start)
		if err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, n)
	}
	c.api, err = client.NewAPI(client.Config{Servers: addresses, Timeout: responseTimeout, TryTimeout: responseTimeout})
	return c, err
}

// freeAddresses returns count loopback addresses with consecutive free ports, starting at port. If
// port is 0, it chooses ports below the operating system's range for outgoing connections.
func freeAddresses(count, port int) ([]string, error) {
	for range 100 {
		from := port
		if from == 0 {
			from = 14000 + 10*rand.IntN(400) // CONTRIBUTING.md lists the ranges
		}
		addresses, err := checkFree(from, count)
		if err == nil {
			return addresses, nil
		}
		if port != 0 {
			return nil, err
		}
	}
	return nil, fmt.Errorf("could not find %d free ports", count)
}

func checkFree(from, count int) (addresses []string, err error) {
	for i := range count {
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(from+i))
		l, err := net.Listen("tcp", address)
		if err != nil {
			return nil, err
		}
		l.Close()
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// open starts all nodes and waits until there is a leader.
func (c *cluster) open(ctx context.Context) error {
	for _, n := range c.nodes {
		if err := c.startNode(ctx, n); err != nil {
			return err
		}
	}
	return c.until(ctx, startTimeout, "a leader", func(views []view) bool { return leaderOf(views) != "" })
}

// startNode starts a node and waits until it responds.
func (c *cluster) startNode(ctx context.Context, n *node) error {
	c.mu.Lock()
	closed := c.closed
	c.mu.Unlock()
	if closed {
		return errStopped
	}
	ended, err := n.begin()
	if err != nil {
		return err
	}
	return n.awaitResponse(ctx, c.api, ended)
}

// close kills all processes.
func (c *cluster) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	for _, n := range c.nodes {
		n.kill()
		n.output.close()
	}
	c.api.Close()
}

func (c *cluster) ids() (ids []string) {
	for _, n := range c.nodes {
		ids = append(ids, n.id)
	}
	return ids
}

func (c *cluster) addresses() (all []string) {
	for _, n := range c.nodes {
		all = append(all, n.address)
	}
	return all
}

func (c *cluster) node(id string) *node {
	for _, n := range c.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

// view is the status that a node reports. It is the zero value if the node does not respond.
type view struct {
	id, role      string
	term, applied uint64
	committed     uint64
}

// views requests the status of all nodes concurrently.
func (c *cluster) views(ctx context.Context) []view {
	all := make([]view, len(c.nodes))
	var requests sync.WaitGroup
	for i, n := range c.nodes {
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			if s, err := c.api.Status(ctx, n.address); err == nil {
				all[i] = view{s.ID, s.Role, s.Term, s.AppliedIndex, s.CommitIndex}
			}
		})
	}
	requests.Wait()
	return all
}

// until polls the nodes until reached returns true. The error for a timeout mentions what.
func (c *cluster) until(ctx context.Context, timeout time.Duration, what string, reached func([]view) bool) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		if reached(c.views(ctx)) {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("the cluster did not reach the expected state (%s) within %v", what, timeout)
		}
	}
}

// leaderOf returns the node that leads in the highest term, or "" if there is no leader.
func leaderOf(views []view) (id string) {
	term := uint64(0)
	for _, v := range views {
		if v.role == "leader" && v.term > term {
			id, term = v.id, v.term
		}
	}
	return id
}

// converged reports whether there is a leader, and all nodes have the same applied index.
func converged(views []view) bool {
	for _, v := range views {
		if v.id == "" || v.applied != views[0].applied {
			return false
		}
	}
	return leaderOf(views) != ""
}
