// Package schedule plays a fault schedule against running nodes, for "leasehold fault --schedule".
// It injects faults through the HTTP API, so it cannot kill or pause a process; package torture can.
package schedule

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"leasehold/client"
	"leasehold/faults"
	"leasehold/faults/steps"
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
	err := steps.Play(ctx, schedule, func() time.Duration { return time.Since(start) }, func(step faults.Step) {
		if err := p.begin(ctx, step); err != nil {
			failed++
			p.Failed(fmt.Errorf("at %v, %s on %s: %w", step.At(), step.Kind, step.Node, err))
		}
	})
	if err != nil {
		p.healAll()
		return err
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d steps failed", failed, len(schedule))
	}
	return nil
}

// begin injects the fault of a step into each node that the step selects.
func (p *Player) begin(ctx context.Context, step faults.Step) error {
	leader := ""
	if _, named := p.Addresses[step.Node]; !named && step.Node != faults.All {
		leader = p.Leader(ctx) // this takes a round of requests, so it is done only for a role
	}
	resolved, err := steps.Resolve(step, leader, slices.Collect(maps.Keys(p.Addresses)))
	if err != nil {
		return err
	}
	var failed []error
	for _, one := range resolved {
		id := one.Node
		begun, err := p.API.BeginFault(ctx, p.Addresses[id], wire.FaultRequest{Fault: one.Fault})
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

// healAll ends the injected faults that are still active.
func (p *Player) healAll() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	for _, f := range p.injected {
		_, _ = p.API.HealFault(ctx, f.address, f.faultID) // if this fails, the fault still ends after its duration
	}
}
