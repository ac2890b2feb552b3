package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
)

// A peer is one of the systems being compared. It runs as a cluster of nodes on this machine.
type peer interface {
	String() string
	// command returns the command line of a node, counted from 0. The node keeps its files in dir.
	command(ports ports, node int, dir string) ([]string, error)
	// connect opens count clients, which share their connections unless that would slow them down.
	// When ctx ends, the clients stop, even if they are blocked in a call.
	connect(ctx context.Context, servers []string, count int) ([]client, error)
	// nodePort returns the use of the port on which a node listens for the other nodes.
	nodePort() int
	// status returns what one server reports about itself.
	status(ctx context.Context, server string) (status, error)
}

// A client holds at most one lease at a time, apart from its probes.
type client interface {
	acquire(ctx context.Context, name string) error // acquires a lease that is free
	queue(ctx context.Context, name string) error   // acquires a lease after all earlier waiters
	renew(ctx context.Context, name string) error
	release(ctx context.Context, name string) error
	// probe acquires a free lease that is never released. Unlike the other methods, it may be
	// called concurrently.
	probe(ctx context.Context, name string) error
	close()
}

// ttl is the TTL of all leases. ZooKeeper allows at most 40 s.
const ttl = 30 * time.Second

// ports assigns a port to each combination of node and use.
type ports struct {
	base  int // the assigned ports start at base+1
	nodes int
	// relayed says that the nodes reach each other through relays (delay.go).
	relayed bool
}

// These are the uses of a node's ports. A leasehold node uses its client port for all traffic.
const (
	forClients = iota
	forNodes
	forElections // only in ZooKeeper
	forRelay
)

func (p ports) port(node, use int) int { return p.base + 1 + p.nodes*use + node }

func (p ports) address(node, use int) string { return fmt.Sprintf("127.0.0.1:%d", p.port(node, use)) }

// advertised returns the addresses at which the nodes of a peer reach each other.
func (p ports) advertised(by peer) []string {
	if p.relayed {
		return p.addresses(forRelay)
	}
	return p.addresses(by.nodePort())
}

// addresses returns the address of every node for one use.
func (p ports) addresses(use int) (all []string) {
	for node := range p.nodes {
		all = append(all, p.address(node, use))
	}
	return all
}

// open creates count clients concurrently.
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

// separately is a peer whose clients share nothing, like separate programs.
type separately struct{ peer }

func (s separately) connect(ctx context.Context, servers []string, count int) ([]client, error) {
	return open(count, func() (client, error) {
		clients, err := s.peer.connect(ctx, servers, 1)
		if err != nil {
			return nil, err
		}
		return clients[0], nil
	})
}
