// Package schedule plays a fault schedule against running nodes, for "leasehold fault --schedule".
// It injects faults through the HTTP API, so it cannot kill or pause a process; package torture can.
package schedule

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"leasehold/client"
	"leasehold/faults"
	"leasehold/httpapi/wire"
)

// Player plays a schedule. Set all exported fields before calling Run.
type Player struct {
	API *client.API
	// Addresses maps node IDs to addresses. It is filled in advance, because a node must still be
	// found when a fault has cut it off.
	Addresses map[string]string
	// Leader returns the ID of the current leader, or "" if there is none.
	Leader func(ctx context.Context) string
	// Injected is called for each fault that a node has accepted. An error fails the step.
	Injected func(step faults.Step, node string, fault wire.Fault) error
	// Failed is called for each step that has failed.
	Failed func(error)

	injected []injection
}

// injection identifies a fault that a node has accepted.
type injection struct{ address, faultID string }

// Run starts each step when it is due. A step that fails is reported and does not stop the later
// steps. If ctx ends, Run heals the faults that it has injected and returns.
func (p *Player) Run(ctx context.Context, schedule faults.Schedule) error {
	failed := 0
	start := time.Now()
	for _, step := range schedule {
		timer := time.NewTimer(time.Until(start.Add(step.At())))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			p.healAll()
			return context.Cause(ctx)
		}
		if err := p.begin(ctx, step); err != nil {
			failed++
			p.Failed(fmt.Errorf("at %v, %s on %s: %w", step.At(), step.Kind, step.Node, err))
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d steps failed", failed, len(schedule))
	}
	return nil
}

// begin injects the fault of a step into each node that the step selects.
func (p *Player) begin(ctx context.Context, step faults.Step) error {
	ids, err := p.resolve(ctx, step.Node)
	if err != nil {
		return err
	}
	var failed []error
	for _, id := range ids {
		fault := step.Fault
		others := slices.DeleteFunc(slices.Clone(fault.Peers), func(peer string) bool { return peer == id })
		if len(others) > 0 {
			fault.Peers = others
		} else if len(fault.Peers) > 0 && len(ids) > 1 {
			continue // this node is the fault's only peer, and has no link to itself
		}
		begun, err := p.API.BeginFault(ctx, p.Addresses[id], wire.FaultRequest{Fault: fault})
		if err != nil {
			failed = append(failed, err)
			continue
		}
		p.injected = append(p.injected, injection{p.Addresses[id], begun.ID})
		if err := p.Injected(step, id, begun); err != nil {
			return err
		}
	}
	return errors.Join(failed...)
}

// resolve returns the IDs of the nodes that target selects. It looks up the leader only if target
// is a role.
func (p *Player) resolve(ctx context.Context, target string) ([]string, error) {
	var ids []string
	for id := range p.Addresses {
		ids = append(ids, id)
	}
	if _, named := p.Addresses[target]; named || target == faults.All {
		return faults.Resolve(target, "", ids)
	}
	return faults.Resolve(target, p.Leader(ctx), ids)
}

// healAll ends the injected faults that are still active.
func (p *Player) healAll() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	for _, f := range p.injected {
		_, _ = p.API.HealFault(ctx, f.address, f.faultID) // if this fails, the fault still ends after its duration
	}
}
