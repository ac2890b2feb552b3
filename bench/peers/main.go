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

// measureAll measures every peer once in each round. Each round begins with another peer.
func (c comparison) measureAll(ctx context.Context) (results, error) {
	if c.certs != "" {
		defer os.RemoveAll(c.certs)
		if err := createCerts(c.program, c.certs); err != nil {
			return nil, err
		}
	}
	found := make(results)
	for round := range c.rounds {
		for turn := range c.peers {
			p := c.peers[(round+turn)%len(c.peers)]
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
	if c.delays.flush > 0 {
		p = slowDisk{p, c.delays.flush}
	}
	if c.separate {
		p = separately{p}
	}
	ctx, cluster := start(ctx, p, c.ports, c.dir)
	defer cluster.stop()
	if c.ports.relayed {
		if err := cluster.startRelays(c.delays.roundTrip / 2); err != nil {
			return err
		}
	}
	// The faults need warm nodes too, and a queue makes too few writes to warm them up quickly.
	if cycle := works[0]; len(c.works) == 0 || c.works[0].name != cycle.name {
		if err := cluster.warmUp(ctx, cycle); err != nil {
			return err
		}
	}
	for _, w := range c.works {
		if err := cluster.warmUp(ctx, w); err != nil {
			return err
		}
		for _, clients := range w.clients {
			m, err := cluster.runOnLeader(ctx, w, clients, c.measured)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			found.record(cell{w.counts, clients, p.String()}, m, err)
		}
	}
	for _, f := range c.faults {
		for _, busy := range c.busy {
			for range c.trials {
				leader, err := cluster.await(ctx, healthyLeader)
				if err != nil {
					return err
				}
				gap, err := cluster.trial(ctx, f, leader, busy)
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				found.record(cell{f.label, busy, p.String()}, measurement{value: gap.Seconds() * 1000}, err)
			}
		}
	}
	return nil
}

// record logs a measurement, and keeps it unless it failed.
func (r results) record(of cell, m measurement, err error) {
	if err != nil {
		log.Printf("  %s, %d clients: LEFT OUT, because it failed: %v", of.row, of.clients, err)
		return
	}
	log.Printf("  %s, %d clients: %v", of.row, of.clients, m)
	r[of] = append(r[of], m)
}
