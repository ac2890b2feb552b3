package swarm

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"leasehold/cluster"
	"leasehold/faults"
)

// In manual mode (--lab-manual), a student decides when timers fire and which entries travel. The
// mode promises no progress, so only the safety oracles apply to a plan that uses it.

// The actions of the student. They take effect only on a node in manual mode.
const (
	Timeout Action = "timeout"  // fires the machine's election timer
	Limit   Action = "limit"    // keeps the machine from sending its latest entries to some peers
	Compact Action = "compact"  // replaces the machine's applied entries with a snapshot
	HoldOut Action = "hold-out" // makes the machine's requests to some peers wait, as a cut in lab mode does
)

var manualActions = []Action{Timeout, Limit, Compact, HoldOut}

// InManualMode returns the plan with all or some of its nodes in manual mode, and with a few actions
// of the student near each step.
func (p Plan) InManualMode(seed uint64) Plan {
	r := rand.New(rand.NewPCG(seed, 0x3a11))
	for p.Manual = nil; p.Manual.mode() == allOff; {
		p.Manual = drawSwitches(r, p.Founders+p.Joiners)
	}
	var steps []Step
	for _, s := range p.Steps {
		steps = append(steps, s)
		for range r.IntN(5) {
			extra := Step{
				At: s.At + logUniform(r, time.Millisecond, time.Second), Do: pick(r, Timeout, Limit, pick(r, manualActions...)),
				To: pick(r, Leader, Follower, Anyone, Same), For: logUniform(r, 100*time.Millisecond, p.still()), Seed: r.Uint64() >> 32,
			}
			if extra.On = pick(r, "", "", AnyEvent, RareEvent); extra.On != "" {
				extra.Skip, extra.To = r.IntN(6), pick(r, Actor, Peer, extra.To)
			}
			steps = append(steps, extra)
		}
	}
	slices.SortStableFunc(steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	p.Steps = steps
	return p
}

// student times out a random node whenever a write has been waiting for a while. Without that, most
// steps would hit a cluster that has no leader.
func (w *world) student() {
	r := rand.New(rand.NewPCG(w.plan.ClientSeed, 4))
	for w.sleep(logUniform(r, 100*time.Millisecond, w.plan.recoveryTime())) {
		var p *process
		w.locked(func() {
			if running := w.running(); len(running) > 0 && w.load.waiting && w.now()-w.load.waitingSince > 10*(w.plan.Latency+w.plan.Flush) {
				p = pick(r, running...)
			}
		})
		if p != nil && p.node.Manual() != nil {
			term, err := p.node.Manual().Timeout(w.ctx)
			w.logf("the student times out %s: term %d, error %v", p.machine.id, term, err)
		}
	}
}

// controls returns the target's process and its controls, which are nil unless it runs in manual mode.
func (a *act) controls() (p *process, controls *cluster.Manual) {
	a.change(func() {
		if p = a.target.process; p != nil && p.node != nil {
			controls = p.node.Manual()
		}
	})
	return p, controls
}

func (a *act) timeout() bool {
	_, controls := a.controls()
	if controls == nil {
		return false
	}
	_, err := controls.Timeout(a.ctx)
	return err == nil
}

func (a *act) compact() bool {
	p, controls := a.controls()
	isCorrupt := false // A snapshot could spread an injected corruption to a majority; see act.corrupt.
	if a.locked(func() { isCorrupt = a.target.corrupt }); controls == nil || isCorrupt {
		return false
	}
	_, err := controls.Compact(a.ctx)
	a.locked(func() { a.lostFuture = a.lostFuture || err != nil && p.dead })
	return err == nil
}

func (a *act) limit() bool {
	return a.inject(func(p *process) faults.Fault {
		return faults.Fault{Kind: faults.EntryLimit, Index: max(1, int64(p.oracle.State().Last.Index)+int64(a.rand.IntN(5)-2))}
	})
}

func (a *act) holdOut() bool {
	return a.inject(func(*process) faults.Fault { return faults.Fault{Kind: faults.Cut, Direction: faults.Out} })
}

// inject applies a fault of lab mode to some links of the target, for the duration of the step.
func (a *act) inject(draw func(*process) faults.Fault) bool {
	p, controls := a.controls()
	if controls == nil {
		return false
	}
	f := draw(p)
	f.DurationMillis = faults.DurationLimit.Milliseconds()
	a.locked(func() {
		for _, m := range a.machines {
			if m.id != p.machine.id && !m.stale && a.rand.IntN(3) > 0 {
				f.Peers = append(f.Peers, m.id)
			}
		}
	})
	active, err := p.lab.Begin(f)
	if err != nil {
		return false
	}
	a.logf("  %v", f)
	a.wait()
	p.lab.Heal(active.ID)
	return true
}
