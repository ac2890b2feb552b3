// Package steps decides when the steps of a fault schedule begin and which nodes they affect.
// "leasehold fault --schedule", "leasehold torture" and the simulation all use it, so that a
// schedule has the same meaning everywhere.
package steps

import (
	"context"
	"fmt"
	"slices"
	"time"

	"leasehold/faults"
)

// Play calls begin for each step when the step is due. The schedule starts at the time when elapsed
// returned zero. Play returns after the last call, or with the cause of ctx if ctx ends first.
func Play(ctx context.Context, schedule faults.Schedule, elapsed func() time.Duration, begin func(faults.Step)) error {
	for _, step := range schedule {
		select {
		case <-time.After(step.At() - elapsed()):
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		begin(step)
	}
	return nil
}

// Resolve returns one copy of step for each of the nodes in ids that step selects, with that node's
// ID as its Node. The leader is empty if no leader is known.
//
// A node has no link to itself, so Resolve removes each node from its own peers. It omits a node
// that is its own only peer, because an empty list would select all other nodes. If no node
// remains, Resolve returns an error.
func Resolve(step faults.Step, leader string, ids []string) ([]faults.Step, error) {
	selected, err := faults.Resolve(step.Node, leader, ids)
	if err != nil {
		return nil, err
	}
	var resolved []faults.Step
	for _, id := range selected {
		one := step
		one.Node = id
		one.Peers = slices.DeleteFunc(slices.Clone(step.Peers), func(peer string) bool { return peer == id })
		if len(one.Peers) > 0 || len(step.Peers) == 0 {
			resolved = append(resolved, one)
		}
	}
	if len(resolved) == 0 && len(selected) > 0 {
		return nil, fmt.Errorf("%s is the only peer of the fault, but a node has no link to itself", selected[0])
	}
	return resolved, nil
}
