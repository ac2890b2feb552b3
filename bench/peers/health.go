package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// A status is what a node reports about itself.
type status struct {
	leads   bool
	term    uint64 // ZooKeeper calls it the epoch
	applied uint64 // position in the log up to which the node has applied entries
}

const (
	statusTimeout = 2 * time.Second
	healthTimeout = time.Minute
	healthPoll    = 50 * time.Millisecond
)

// statuses returns the status of each server, or an error if any of them does not report one.
func statuses(ctx context.Context, p peer, servers ...string) ([]status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	all := make([]status, len(servers))
	for i, server := range servers {
		var err error
		if all[i], err = p.status(ctx, server); err != nil {
			return nil, fmt.Errorf("read status of %s: %w", server, err)
		}
	}
	return all, nil
}

// anyLeader returns a node that leads. Unlike healthyLeader, it accepts a new cluster of ZooKeeper,
// whose followers report neither a term nor a position before the first write.
func anyLeader(all []status) (int, error) {
	leader := slices.IndexFunc(all, func(s status) bool { return s.leads })
	if leader < 0 {
		return 0, fmt.Errorf("no node is the leader: %+v", all)
	}
	return leader, nil
}

// healthyLeader returns the node that leads, provided that all others follow in the same term and
// have applied the same entries.
func healthyLeader(all []status) (int, error) {
	leader, err := anyLeader(all)
	if err != nil {
		return 0, err
	}
	for node, s := range all {
		if node != leader && s != (status{term: all[leader].term, applied: all[leader].applied}) {
			return 0, fmt.Errorf("node %d has not caught up with node %d: %+v", node+1, leader+1, all)
		}
	}
	return leader, nil
}

// await waits until all nodes report their status and find accepts it, and returns the leader.
func (c *cluster) await(ctx context.Context, find func([]status) (int, error)) (leader int, err error) {
	for deadline := time.Now().Add(healthTimeout); time.Now().Before(deadline); {
		var all []status
		if all, err = statuses(ctx, c.peer, c.ports.addresses(forClients)...); err == nil {
			if leader, err = find(all); err == nil {
				return leader, nil
			}
		}
		if !sleep(ctx, healthPoll) {
			return 0, context.Cause(ctx)
		}
	}
	return 0, fmt.Errorf("%s is not healthy after %v: %w", c.peer, healthTimeout, err)
}

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
