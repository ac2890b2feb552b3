package swarm

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// Action is one thing that can happen to a machine or to the network, or one command of an operator.
type Action string

// The faults. Each lasts for the duration of its step. After a kill, the peers see that connections
// are closed and new connections are refused, whereas after a power cut the machine is just silent.
const (
	Kill           Action = "kill"            // kill -9
	Stop           Action = "stop"            // an orderly stop
	PowerCut       Action = "power-cut"       // a kill of which peers learn nothing
	Isolate        Action = "isolate"         // cuts the machine off from all others
	Partition      Action = "partition"       // splits the machines into two sides
	CutLink        Action = "cut-link"        // cuts the machine off from one other
	CutOneWay      Action = "cut-one-way"     // stalls the packets of one direction
	ClosePort      Action = "close-port"      // nobody can dial the machine, but it can dial
	Reset          Action = "reset"           // resets the connections that it has dialed
	HoldConnection Action = "hold-connection" // delays the requests on a single connection
	SlowLink       Action = "slow-link"       // adds latency to one direction
	NarrowLink     Action = "narrow-link"     // limits the bytes per second
	FragileLink    Action = "fragile-link"    // resets a connection when a large request is half sent
	BlackHole      Action = "black-hole"      // drops the entries that the machine sends, but not its heartbeats
	SlowDisk       Action = "slow-disk"
	SlowApply      Action = "slow-apply" // slows the state machine down while the machine leads
	Stall          Action = "stall"      // a partition that a leader cannot notice, because its disk stalls too
	Corrupt        Action = "corrupt"    // changes the state in the machine's memory
	LoseLog        Action = "lose-log"   // hides the log and the snapshots, but not the identity
)

// The actions of operators and clients.
const (
	Transfer Action = "transfer" // transfers leadership to the machine, or to any
	Join     Action = "join"     // starts a new machine
	Remove   Action = "remove"   // removes the machine from the cluster
	Move     Action = "move"     // restarts the machine at another address
	Revive   Action = "revive"   // starts the copy of a directory that a move has left behind
	Replace  Action = "replace"  // restarts the machine on an empty directory
	Burst    Action = "burst"    // sends many writes at once
)

// actions holds the function of each action, which reports whether the action took effect.
var actions map[Action]func(*act) bool

func init() { // a plain initializer would be a cycle, since actions can trigger steps
	actions = map[Action]func(*act) bool{
		Kill: (*act).kill, Stop: (*act).stop, PowerCut: (*act).powerCut,
		Isolate: (*act).isolate, Partition: (*act).partition, CutLink: (*act).cutLink, CutOneWay: (*act).cutOneWay, ClosePort: (*act).closePort,
		Reset: (*act).reset, HoldConnection: (*act).holdConnection, SlowLink: (*act).slowLink, NarrowLink: (*act).narrowLink,
		FragileLink: (*act).fragileLink, SlowDisk: (*act).slowDisk, SlowApply: (*act).slowApply, Stall: (*act).stall,
		BlackHole: (*act).blackHole, Corrupt: (*act).corrupt, LoseLog: (*act).loseLog,
		Transfer: (*act).transfer, Join: (*act).join, Remove: (*act).remove, Move: (*act).move, Revive: (*act).revive, Replace: (*act).replace,
		Burst: (*act).burst, Timeout: (*act).timeout, Limit: (*act).limit, Compact: (*act).compact, HoldOut: (*act).holdOut,
	}
}

func allActions() []Action { return slices.Sorted(maps.Keys(actions)) }

// automaticActions returns the actions that do not need manual mode.
func automaticActions() []Action {
	return slices.DeleteFunc(allActions(), func(a Action) bool { return slices.Contains(manualActions, a) })
}

// act is a step in progress.
type act struct {
	*world
	step   Step
	cause  cause
	target *machine
	rand   *rand.Rand
}

// chooseTarget returns the machine that the step applies to, or nil if all are retired.
func (a *act) chooseTarget() *machine {
	leaders := a.leaders()
	a.mu.Lock()
	defer a.mu.Unlock()
	fits := func(m *machine) bool {
		switch a.step.To {
		case Leader:
			return len(leaders) > 0 && m == leaders[0].machine
		case Follower:
			return len(leaders) > 0 && m != leaders[0].machine
		case Nonvoter:
			if len(leaders) == 0 {
				return false
			}
			s, ok := leaders[0].oracle.State().Servers.Find(m.member())
			return ok && !s.Voter
		case Same:
			return m == a.previous
		case Actor:
			return m == a.cause.actor
		case Peer:
			return m == a.cause.peer || a.cause.peer == nil && m != a.cause.actor
		}
		return true
	}
	all := slices.DeleteFunc(slices.Clone(a.machines), func(m *machine) bool { return m.retired || m.stale })
	if slices.ContainsFunc(all, fits) {
		all = slices.DeleteFunc(all, func(m *machine) bool { return !fits(m) })
	}
	if len(all) == 0 {
		return nil
	}
	a.previous = pick(a.rand, all...)
	return a.previous
}

// wait returns when the step is to end, and reports whether the run continues.
func (a *act) wait() bool {
	ended := make(chan struct{})
	if a.step.Until != "" {
		t := &trigger{on: a.step.Until, fire: func(cause) { close(ended) }}
		a.locked(func() { a.triggers = append(a.triggers, t) })
		defer a.locked(func() { a.triggers = slices.DeleteFunc(a.triggers, func(other *trigger) bool { return other == t }) })
	}
	select {
	case <-time.After(a.step.For):
	case <-ended:
	case <-a.ctx.Done():
	}
	return a.ctx.Err() == nil
}

// during applies a fault for the duration of the step. It calls set with +1 at the start and with -1
// at the end, with world.mu held.
func (a *act) during(set func(delta int)) bool {
	a.change(func() { set(+1) })
	a.wait()
	a.change(func() { set(-1) })
	return true
}

// sides returns the address of the target, and all other addresses.
func (a *act) sides() (here string, others []string) {
	a.locked(func() { here = a.target.address })
	return here, slices.DeleteFunc(slices.Clone(addresses), func(other string) bool { return other == here })
}

// cut returns the function that cuts and heals the links from some addresses to others.
func (a *act) cut(from, to []string, bothWays bool) func(delta int) {
	a.logf("  from %v to %v, both ways: %v", from, to, bothWays)
	set := func(from, to string, delta int) {
		link := [2]string{from, to}
		if a.links.cuts[link] += delta; a.links.cuts[link] > 0 {
			a.net.Cut(from, to)
		} else {
			a.net.Heal(from, to)
		}
	}
	return func(delta int) {
		for _, x := range from {
			for _, y := range to {
				if set(x, y, delta); bothWays {
					set(y, x, delta)
				}
			}
		}
	}
}

func (a *act) kill() bool {
	a.whileDown(a.target, false, func() { a.wait() })
	return true
}

func (a *act) stop() bool {
	a.whileDown(a.target, true, func() { a.wait() })
	return true
}

func (a *act) powerCut() bool {
	here, others := a.sides()
	set := a.cut([]string{here}, others, true)
	a.change(func() { set(+1) })
	a.whileDown(a.target, false, func() {
		a.wait()
		a.change(func() { set(-1) })
	})
	return true
}

func (a *act) isolate() bool {
	here, others := a.sides()
	return a.during(a.cut([]string{here}, others, true))
}

func (a *act) partition() bool { return a.during(a.split()) }

// split returns the function that cuts and heals the links between the target's side and the rest.
func (a *act) split() func(delta int) {
	here, others := a.sides()
	near, far := []string{here}, []string(nil)
	for _, other := range others {
		if a.rand.IntN(3) == 0 {
			near = append(near, other)
		} else {
			far = append(far, other)
		}
	}
	return a.cut(near, far, true)
}

func (a *act) cutLink() bool {
	here, others := a.sides()
	a.locked(func() {
		others = slices.DeleteFunc(others, func(other string) bool { return a.machineAt(other) == nil })
	})
	return len(others) > 0 && a.during(a.cut([]string{here}, []string{pick(a.rand, others...)}, true))
}

func (a *act) cutOneWay() bool {
	here, others := a.sides()
	from, to := []string{here}, slices.DeleteFunc(others, func(string) bool { return a.rand.IntN(3) == 0 })
	if a.rand.IntN(2) == 0 {
		from, to = to, from
	}
	return a.during(a.cut(from, to, false))
}

func (a *act) closePort() bool {
	here, _ := a.sides()
	return a.during(func(delta int) {
		if a.links.closed[here] += delta; delta > 0 {
			a.resetConns(func(c *conn) bool { return c.to == here })
		}
	})
}

func (a *act) reset() bool {
	a.change(func() { a.resetConns(func(c *conn) bool { return c.p.machine == a.target }) })
	return true
}

// conns returns the open connections that satisfy a condition.
func (w *world) conns(where func(*conn) bool) (all []*conn) {
	for _, m := range w.machines {
		if m.process != nil {
			all = append(all, slices.DeleteFunc(slices.Clone(m.process.conns), func(c *conn) bool { return !where(c) })...)
		}
	}
	return all
}

func (w *world) resetConns(where func(*conn) bool) {
	for _, c := range w.conns(where) {
		c.reset()
	}
}

// holdConnection holds the connection of the event, or else a Raft connection of the target.
func (a *act) holdConnection() bool {
	c := a.cause.conn
	a.change(func() {
		if c == nil || c.closed || c.isDelayed() {
			all := a.conns(func(c *conn) bool {
				return c.isRaft && !c.isDelayed() && (c.p.machine == a.target || c.peer == a.target)
			})
			if c = nil; len(all) == 0 {
				return
			}
			c = pick(a.rand, all...)
		}
		c.held = true
		a.live.suspended++
		a.logf("  from %s to %s", c.p.address, c.to)
	})
	if c == nil {
		return false
	}
	a.wait()
	a.locked(func() { c.held, c.forwarding = false, true })
	c.forward()
	a.change(func() { a.live.suspended-- })
	return true
}

func (a *act) burst() bool {
	return a.write(logUniform(a.rand, 2, 1024))
}
