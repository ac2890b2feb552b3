package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
)

// A peer is a product that is measured, as a cluster of nodes on this machine.
type peer interface {
	String() string
	// command returns the command line of a node, counted from 0. The node keeps its files in dir.
	command(ports ports, node int, dir string) ([]string, error)
	// connect opens clients that work until ctx ends, whatever they wait for then.
	connect(ctx context.Context, servers []string, count int) ([]client, error)
	// status returns what one server reports about itself.
	status(ctx context.Context, server string) (status, error)
}

// A client has one lease at a time.
type client interface {
	acquire(ctx context.Context, name string) error // a lease that is free
	queue(ctx context.Context, name string) error   // the same, after all who wait for it already
	renew(ctx context.Context, name string) error
	release(ctx context.Context, name string) error
	// probe acquires a free lease that is never released. Unlike the other methods, it may be
	// called concurrently.
	probe(ctx context.Context, name string) error
	close()
}

// ttl is that of all leases. ZooKeeper allows 40 s at most.
const ttl = 30 * time.Second

// ports assigns a port to each node and use.
type ports struct {
	base  int // the ports after this number are free
	nodes int
}

// What a node uses its ports for. Those of leasehold have one for everything.
const (
	forClients = iota
	forNodes
	forElections
)

func (p ports) port(node, use int) int { return p.base + 1 + p.nodes*use + node }

func (p ports) address(node, use int) string { return fmt.Sprintf("127.0.0.1:%d", p.port(node, use)) }

// addresses are those of all nodes.
func (p ports) addresses(use int) (all []string) {
	for node := range p.nodes {
		all = append(all, p.address(node, use))
	}
	return all
}

// open makes clients, all at the same time.
func open(count int, one func() (client, error)) ([]client, error) {
	clients := make([]client, count)
	var g errgroup.Group
	for i := range clients {
		g.Go(func() (err error) {
			clients[i], err = one()
			return err
		})
	}
	return clients, g.Wait()
}
