package swarm

import (
	"errors"
	"slices"
	"time"

	"leasehold/cluster"
	"leasehold/torture/internal/oracle"
)

// The operator makes every mistake that leasehold promises to survive, and none of those that
// docs/use/guarantees.md excludes, such as putting an older copy of a directory in a member's place.

const (
	commandAttempts = 3
	commandRetry    = 200 * time.Millisecond
)

// command sends a command to the leader, and retries it as the client would. It reports whether the
// command succeeded.
func (a *act) command(do func(*cluster.Node) error) bool {
	for range commandAttempts {
		if leaders := a.reachableLeaders(); len(leaders) > 0 {
			a.change(func() {})
			err := do(leaders[0].node)
			a.logf("  %s %s at %s: error %v", a.step.Do, a.target.id, leaders[0].machine.id, err)
			// A retry would restart the clock of the liveness oracles, and so hide a transfer that is stuck.
			if _, refused := errors.AsType[*cluster.Unsafe](err); err == nil || refused || isUnknown(err) && a.step.Do == Transfer {
				return err == nil
			}
		}
		if !a.sleep(commandRetry) {
			break
		}
	}
	return false
}

func (a *act) transfer() bool {
	to := pick(a.rand, a.target.id, "")
	a.logf("  to %q", to)
	return a.command(func(n *cluster.Node) error {
		check := a.expectTransfer(n, to)
		_, err := n.Transfer(a.ctx, to)
		check(err)
		return err
	})
}

func (a *act) remove() bool {
	a.locked(func() { a.target.mayLeave = true })
	return a.command(func(n *cluster.Node) error {
		_, err := n.Remove(a.ctx, a.target.id)
		return err
	})
}

// freeAddress returns an address that no machine has, often the one that was given up last. It
// returns "" if there is none.
func (a *act) freeAddress() string {
	free := a.freeAddresses()
	switch {
	case len(free) == 0:
		return ""
	case slices.Contains(free, a.vacated) && a.rand.IntN(4) > 0:
		return a.vacated
	}
	return pick(a.rand, free...)
}

func (a *act) join() (joined bool) {
	a.change(func() {
		if joined = len(a.freeAddresses()) > 1; joined { // one address stays free for moves
			a.previous = a.addMachine(a.freeAddress())
		}
	})
	return joined
}

// move restarts the target at another address. The old address may lead to it for the duration of
// the step. If the move is not complete by then, the operator may give up and move it back.
func (a *act) move() bool {
	m, alias, givesUp := a.target, a.rand.IntN(3) == 0, a.rand.IntN(2) == 0
	from := a.moveTo(a.freeAddress)
	if from == "" {
		return false
	}
	if alias {
		a.logf("  %s still leads to %s", from, m.id)
		a.during(func(delta int) {
			if delete(a.links.aliases, from); delta > 0 {
				a.links.aliases[from] = m
			}
		})
	} else {
		a.wait()
	}
	a.locked(func() { givesUp = givesUp && m.moving })
	if givesUp {
		a.moveTo(func() string { return from })
	}
	return true
}

// moveTo restarts the target at the address that choose returns, with world.mu held. It returns the
// previous address, or "" if the new one is not free.
func (a *act) moveTo(choose func() string) (from string) {
	m := a.target
	a.whileDown(m, a.rand.IntN(2) == 0, func() {
		a.change(func() {
			to := choose()
			if to == "" || a.machineAt(to) != nil || m.retired {
				return
			}
			a.logf("  %s moves from %s to %s", m.id, m.address, to)
			m.leftBehind = &machine{id: m.id, address: m.address, founders: m.founders, join: m.join, fast: m.fast, manual: m.manual, directory: a.copyOf(m.directory), stale: true}
			from, a.vacated = m.address, m.address
			m.address, m.uncertain, m.moving, m.mayLeave = to, m.uncertain || m.moving, true, true
		})
	})
	return from
}

// revive starts the old copy of a directory whose move is complete, preferably that of the target,
// for the duration of the step.
func (a *act) revive() bool {
	var old *machine
	a.change(func() {
		for _, m := range append([]*machine{a.target}, a.machines...) {
			if m.leftBehind != nil && !m.moving && !m.uncertain && a.machineAt(m.leftBehind.address) == nil && a.hasOtherVoters(m.leftBehind) {
				old, m.leftBehind, a.previous = m.leftBehind, nil, m
				a.machines = append(a.machines, old)
				a.logf("  the old copy of %s at %s", old.id, old.address)
				return
			}
		}
	})
	if old == nil {
		return false
	}
	go a.start(old)
	a.wait()
	a.change(func() { a.retire(old) })
	return true
}

// hasOtherVoters reports whether the directory of a machine that is down lists a voter besides its
// own. Nothing can keep the copy of an only voter from leading.
func (w *world) hasOtherVoters(m *machine) bool {
	stores, err := m.directory.Open()
	if err != nil {
		return false
	}
	defer m.directory.Release()
	reader := oracle.New().Start(m.id)
	_, err = reader.Watch(stores)
	return err == nil && reader.State().Servers.Voters() > 1
}

// replace restarts the target on an empty directory, with the flags that it had or with --join. If it
// has not become a member by the end of the step, the operator removes the member that it was.
func (a *act) replace() bool {
	m, leaders := a.target, a.leaders()
	possible := false
	a.change(func() {
		if possible = len(leaders) > 0 && a.canLose(m, leaders[0].oracle.State().Servers); !possible {
			return
		}
		a.world.kill(m)
		m.directory, m.moving, m.uncertain, m.leftBehind = newDirectory(), false, false, nil
		switch a.rand.IntN(3) {
		case 0:
			m.founders, m.join = nil, addresses
		case 1:
			m.join = addresses
		}
		a.logf("  with --cluster %v --join %v", m.founders, m.join)
	})
	if !possible {
		return false
	}
	go a.start(m)
	if !a.wait() {
		return true
	}
	joined := false
	a.locked(func() { joined = m.directory.Identity().JoinedAt != 0 })
	if !joined {
		a.remove()
	}
	return true
}

// canLose reports whether a majority of the voters keeps its directories if m loses its own.
func (w *world) canLose(m *machine, servers oracle.Configuration) bool {
	return servers.Margin(func(s oracle.Server) bool {
		return slices.ContainsFunc(w.machines, func(other *machine) bool {
			return other != m && !other.retired && !other.stale && other.member() == s.Member
		})
	}) >= 0
}

func (m *machine) member() oracle.Member {
	id := m.directory.Identity()
	return oracle.Member{ID: id.ID, Incarnation: id.Incarnation}
}
