package nodes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"leasehold/client"
	"leasehold/cluster"
	"leasehold/httpapi"
	"leasehold/transport"
)

const (
	startTimeout = time.Minute     // for the first election, which takes about a second
	stopTimeout  = 5 * time.Second // for requests in flight
)

// Nodes is a running cluster.
type Nodes struct {
	folder  string
	running []*node
	servers []string

	closing sync.Once
	closed  error // the result of Close
}

// node is one node with its API.
type node struct {
	*cluster.Node
	api    *httpapi.Server
	served chan struct{} // closed when the API server has stopped
}

// Start starts a cluster of n nodes, and returns when the cluster serves requests.
func Start(n int) (*Nodes, error) {
	if n < 1 {
		return nil, fmt.Errorf("invalid number of nodes %d: must be at least 1", n)
	}
	folder, err := os.MkdirTemp("", "leasehold-nodes-")
	if err != nil {
		return nil, err
	}
	c := &Nodes{folder: folder}
	if err := c.start(n); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Nodes) start(n int) error {
	// Every node must know all addresses before it starts, so this function opens the listeners
	// first and then passes them to the nodes.
	listeners := make([]net.Listener, n)
	founders := make([]cluster.Peer, n)
	for i := range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer func() {
			if len(c.running) <= i { // no node owns this listener
				l.Close()
			}
		}()
		listeners[i] = l
		founders[i] = cluster.Peer{ID: fmt.Sprintf("n%d", i+1), Address: l.Addr().String()}
	}
	for i, peer := range founders {
		if err := c.open(peer, founders, listeners[i]); err != nil {
			return fmt.Errorf("node %s: %w", peer.ID, err)
		}
		c.servers = append(c.servers, peer.Address)
	}
	return c.answers()
}

func (c *Nodes) open(peer cluster.Peer, founders []cluster.Peer, l net.Listener) error {
	cfg := cluster.DefaultConfig() // the default logger discards its output
	cfg.ID, cfg.Address, cfg.Founders = peer.ID, peer.Address, founders
	cfg.Disk = &cluster.Folder{Path: filepath.Join(c.folder, peer.ID), Logger: cfg.Logger}
	cfg.Network = listening{cfg.Network, l}
	opened, err := cluster.Open(cfg)
	if err != nil {
		return err
	}
	api, err := httpapi.New(httpapi.Config{Backend: opened, MinTTL: cfg.MinTTL, MaxTTL: cfg.MaxTTL, Logger: cfg.Logger})
	if err != nil {
		return errors.Join(err, opened.Close())
	}
	running := &node{Node: opened, api: api, served: make(chan struct{})}
	go func() {
		defer close(running.served)
		_ = api.Serve(opened.HTTP()) // returns when the node stops
	}()
	c.running = append(c.running, running)
	return nil
}

// answers waits until the cluster has a leader. It sends a linearizable read, which succeeds only
// after a quorum has confirmed the leader.
func (c *Nodes) answers() error {
	api, err := client.NewAPI(client.Config{Servers: c.servers, Timeout: startTimeout})
	if err != nil {
		return err
	}
	defer api.Close()
	_, err = api.Lease(context.Background(), "any", client.Linearizable)
	return err
}

// Servers returns the host:port of every node, for use in a client's configuration.
func (c *Nodes) Servers() []string { return c.servers }

// Close stops all nodes and deletes their data. Further calls do nothing and return the same
// result.
func (c *Nodes) Close() error {
	c.closing.Do(func() { c.closed = c.stop() })
	return c.closed
}

func (c *Nodes) stop() error {
	errs := make([]error, len(c.running), len(c.running)+1)
	var all sync.WaitGroup
	for i, n := range c.running {
		all.Go(func() { errs[i] = n.stop() })
	}
	all.Wait()
	return errors.Join(append(errs, os.RemoveAll(c.folder))...)
}

func (n *node) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	_ = n.api.Shutdown(ctx) // aborts the requests that do not finish in time
	err := n.Close()
	<-n.served
	return err
}

// listening is a network whose listener is already open.
type listening struct {
	transport.Network
	listener net.Listener
}

// Listen returns the open listener, and ignores the address.
func (l listening) Listen(string) (net.Listener, error) { return l.listener, nil }
