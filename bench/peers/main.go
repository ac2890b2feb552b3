package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	log.SetFlags(0)
	c, err := parse(flag.CommandLine, os.Args[1:])
	if err != nil {
		log.Fatal("peers: ", err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	found, err := c.measureAll(ctx)
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	if err != nil {
		log.Fatal("peers: ", err)
	}
	fmt.Print(c.tables(found))
}

// measureAll measures every peer once in each round.
func (c comparison) measureAll(ctx context.Context) (results, error) {
	if c.certs != "" {
		defer os.RemoveAll(c.certs)
		if err := createCerts(c.program, c.certs); err != nil {
			return nil, err
		}
	}
	found := make(results)
	for round := range c.rounds {
		for _, p := range c.peers {
			log.Printf("round %d of %d: %s", round+1, c.rounds, p)
			if err := c.measure(ctx, p, found); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}

// measure starts a new cluster of a peer and runs all workloads. The faults come last, so that the
// leases that they leave behind do not affect the rates.
func (c comparison) measure(ctx context.Context, p peer, found results) error {
	measured := p
	if c.delays.flush > 0 {
		measured = slowDisk{measured, c.delays.flush}
	}
	ctx, cluster := start(ctx, measured, c.ports, c.dir)
	defer cluster.stop()
	if c.ports.relayed {
		if err := cluster.startRelays(c.delays.roundTrip / 2); err != nil {
			return err
		}
	}
	servers, err := c.chooseServers(ctx, cluster)
	if err != nil {
		return err
	}
	if err := warmUp(ctx, p, servers); err != nil {
		return err
	}
	if c.separate {
		p = separately{p}
	}
	for _, w := range c.works {
		for _, clients := range w.clients {
			rate, err := run(ctx, p, servers, w, clients, c.measured)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			found.record(cell{w.counts, clients, p.String()}, rate, err)
		}
	}
	for _, f := range c.faults {
		for _, busy := range c.busy {
			for range c.trials {
				leader, err := cluster.awaitHealthy(ctx)
				if err != nil {
					return err
				}
				gap, err := cluster.trial(ctx, f, leader, busy)
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				found.record(cell{f.label, busy, p.String()}, gap.Seconds()*1000, err)
			}
		}
	}
	return nil
}

// chooseServers returns the addresses for the clients. On slow links that is only the leader's
// address, because a follower of etcd would add a round trip.
func (c comparison) chooseServers(ctx context.Context, cluster *cluster) ([]string, error) {
	if !c.ports.relayed {
		return c.ports.addresses(forClients), nil
	}
	leader, err := cluster.awaitHealthy(ctx)
	return []string{c.ports.address(leader, forClients)}, err
}

// record logs a measurement, and keeps it unless it failed.
func (r results) record(of cell, value float64, err error) {
	if err != nil {
		log.Printf("  %s, %d clients: LEFT OUT, because it failed: %v", of.row, of.clients, err)
		return
	}
	log.Printf("  %s, %d clients: %.0f", of.row, of.clients, value)
	r[of] = append(r[of], value)
}

// warmUp waits until the cluster serves requests, and then keeps it busy for a while. ZooKeeper needs
// longest, because its JVM must compile the hot code.
func warmUp(ctx context.Context, p peer, servers []string) error {
	duration := time.Second
	if isZooKeeper(p) {
		duration = 12 * time.Second
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		_, err := run(ctx, p, servers, works[0], 64, duration)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil:
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("%s is not available: %w", p, err)
		}
	}
}
