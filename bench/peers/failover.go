package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// A fault is a way in which the leader fails.
type fault struct {
	name   string
	label  string // row label in the table
	inject func(c *cluster, node int) error
	repair func(c *cluster, node int) error
}

var faults = []fault{
	{name: "crash", label: "crashed leader (kill -9)", inject: (*cluster).crash, repair: (*cluster).startNode},
	{name: "freeze", label: "frozen leader (SIGSTOP)", inject: (*cluster).freeze, repair: (*cluster).resume},
}

const (
	probeInterval = 5 * time.Millisecond
	trialTimeout  = time.Minute
	// maxJitter varies the moment of the signal, so that it is not in phase with the heartbeats.
	maxJitter = 100 * time.Millisecond
)

// trial injects a fault into the leader of a healthy cluster while busy clients work, and returns
// the gap in service as the package comment defines it. It repairs the fault before it returns.
func (c *cluster) trial(ctx context.Context, f fault, leader, busy int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel() // ends the clients and all their calls
	followers := slices.Delete(c.ports.addresses(forClients), leader, leader+1)
	clients, err := c.peer.connect(ctx, followers, 1+busy)
	if err != nil {
		return 0, err
	}
	prefix := fmt.Sprintf("%s-%d", f.name, time.Now().UnixNano())
	prober := clients[0]
	if err := prober.probe(ctx, prefix); err != nil {
		return 0, fmt.Errorf("acquire before the fault: %w", err)
	}
	for i, client := range clients[1:] {
		go keepBusy(ctx, client, fmt.Sprint(prefix, "-busy-", i))
	}
	sleep(ctx, settle+rand.N(maxJitter))
	before, err := statuses(ctx, c.peer, c.ports.address(leader, forClients))
	if err != nil {
		return 0, err
	}
	if !before[0].leads {
		return 0, fmt.Errorf("node %d lost its leadership before the fault", leader+1)
	}

	signaled := time.Now()
	if err := f.inject(c, leader); err != nil {
		return 0, err
	}
	defer func() {
		if err := f.repair(c, leader); err != nil {
			c.cancel(fmt.Errorf("repair node %d of %s: %w", leader+1, c.peer, err))
		}
	}()
	served, err := firstSuccess(ctx, prober, prefix)
	if err != nil {
		return 0, err
	}
	return served.Sub(signaled), awaitSuccessor(ctx, c.peer, followers, before[0].term)
}

// keepBusy acquires and releases leases until ctx ends. After an error it uses a new name, because
// the client may still hold the old one.
func keepBusy(ctx context.Context, c client, prefix string) {
	cycle := thenRelease(client.acquire)
	for failures := 0; ctx.Err() == nil; {
		if cycle(c, ctx, fmt.Sprint(prefix, "-", failures)) != nil {
			failures++
			sleep(ctx, probeInterval)
		}
	}
}

// firstSuccess starts a probe every probeInterval, without waiting for the earlier probes, and
// returns the time at which the first one succeeded. The others continue until ctx ends.
func firstSuccess(ctx context.Context, c client, prefix string) (time.Time, error) {
	succeeded := make(chan time.Time, 1)
	for i := 0; ; i++ {
		go func() {
			if c.probe(ctx, fmt.Sprint(prefix, "-probe-", i)) == nil {
				select {
				case succeeded <- time.Now():
				default:
				}
			}
		}()
		select {
		case at := <-succeeded:
			return at, nil
		case <-ctx.Done():
			return time.Time{}, fmt.Errorf("no acquire succeeded after the fault: %w", context.Cause(ctx))
		case <-time.After(probeInterval):
		}
	}
}

// awaitSuccessor waits until one of the servers leads in a later term, which proves that the fault
// caused an election.
func awaitSuccessor(ctx context.Context, p peer, servers []string, term uint64) error {
	for {
		all, _ := statuses(ctx, p, servers...) // a follower may still be rejoining
		if slices.ContainsFunc(all, func(s status) bool { return s.leads && s.term > term }) {
			return nil
		}
		if !sleep(ctx, healthPoll) {
			return fmt.Errorf("no other node reported that it leads after term %d: %w", term, context.Cause(ctx))
		}
	}
}
