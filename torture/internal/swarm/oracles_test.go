package swarm

import (
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/torture/internal/oracle"
)

// These tests run the oracles on a world without real nodes. Each test sets the disks and the observed
// states (views) of the fake nodes directly.

var fakeFounders = map[string]string{"n1": "n1-dir", "n2": "n2-dir", "n3": "n3-dir"}

// fake is a simulated process that runs no node.
type fake struct {
	*process
	stores *cluster.Stores
}

// addFake adds a running process with an empty directory.
func addFake(t *testing.T, w *world, id, address string) fake {
	m := &machine{id: id, address: address, directory: newDirectory()}
	m.process = &process{world: w, machine: m, address: address, oracle: w.checker.Start(id), node: new(cluster.Node)}
	w.machines = append(w.machines, m)
	stores, err := disk{m.process, m.directory}.Open()
	if err != nil {
		t.Fatal(err)
	}
	return fake{m.process, stores}
}

// form makes the process an initial member of a cluster, with entry 1 in its log.
func (f fake) form(t *testing.T, founders map[string]string) {
	var first raft.Configuration
	for i, id := range []string{"n1", "n2", "n3"} {
		if founders[id] != "" {
			first.Servers = append(first.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(addresses[i])})
		}
	}
	if err := errors.Join(
		f.stores.Save(cluster.Identity{ID: f.machine.id, Incarnation: founders[f.machine.id], Founders: founders}),
		f.stores.Stable.SetUint64([]byte(oracle.TermKey), 1),
		f.stores.Log.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(first)}),
	); err != nil {
		t.Fatal(err)
	}
	f.view = view{disk: f.oracle.State(), started: true, voters: len(founders)}
}

// scenario changes a healthy cluster of three nodes with n1 as the leader, and names the oracle that
// must report the result.
type scenario struct {
	name string
	want oracle.Name // empty if nothing is wrong
	play func(t *testing.T, w *world, n1, n2, n3 fake)
}

// check plays each scenario, and then lets more time pass than the cluster may take to recover.
func check(t *testing.T, scenarios []scenario) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(Plan{}, false)
				defer w.abort()
				n1, n2, n3 := addFake(t, w, "n1", "a1:1"), addFake(t, w, "n2", "a2:1"), addFake(t, w, "n3", "a3:1")
				for _, f := range []fake{n1, n2, n3} {
					f.form(t, fakeFounders)
				}
				n1.view.leads = true
				s.play(t, w, n1, n2, n3)
				elapse(w, w.plan.still())
				wantViolation(t, w, s.want)
			})
		})
	}
}

// wantViolation checks that exactly one oracle has reported a violation, or none if name is empty.
func wantViolation(t *testing.T, w *world, name oracle.Name) {
	t.Helper()
	got := w.checker.Violations()
	if len(got) > 1 || (len(got) == 0) != (name == "") || len(got) == 1 && got[0].Oracle != name {
		t.Errorf("got the violations %v, want %q", got, name)
	}
}

func elapse(w *world, d time.Duration) {
	for range d / tick {
		w.sleep(tick)
		w.checkViews()
	}
}

func crash(w *world, fakes ...fake) {
	w.change(func() {
		for _, f := range fakes {
			f.machine.process, f.dead = nil, true
		}
	})
}

func cut(w *world, a, b fake) {
	w.change(func() { w.links.cuts[[2]string{a.address, b.address}]++ })
}

func TestLiveness_Writes(t *testing.T) {
	waiting := func(name string, want oracle.Name, play func(w *world, n1, n2, n3 fake)) scenario {
		return scenario{name, want, func(_ *testing.T, w *world, n1, n2, n3 fake) {
			w.load.waiting = true
			play(w, n1, n2, n3)
		}}
	}
	check(t, []scenario{
		waiting("one node is down", NoWrite, func(w *world, n1, _, _ fake) { crash(w, n1) }),
		waiting("two nodes are down", "", func(w *world, n1, n2, _ fake) { crash(w, n1, n2) }),
		waiting("the two that run are cut in one direction", "", func(w *world, n1, n2, n3 fake) {
			crash(w, n1)
			cut(w, n3, n2)
		}),
		waiting("a link is slow", "", func(w *world, _, _, _ fake) { w.slowDown(+1, 0) }),
		waiting("the leader's disk has just become slow", "", func(_ *world, n1, _, _ fake) { n1.machine.diskDelay = time.Second }),
		waiting("the leader's disk has long been slow", NoWrite, func(w *world, n1, _, _ fake) {
			n1.machine.diskDelay = time.Second
			elapse(w, flushesToGiveWay*time.Second)
		}),
		waiting("new bytes are in transit", "", func(w *world, _, _, _ fake) { w.excuse(w.now(), w.plan.still()) }),
		waiting("the bytes have long arrived", NoWrite, func(w *world, _, _, _ fake) { w.excuse(w.now(), time.Second) }),
		waiting("the longer log has its peer at another address", "", func(w *world, n1, n2, n3 fake) {
			crash(w, n1)
			n2.view.disk.Last.Index++
			n3.address = "a8:1"
		}),
		waiting("the shorter log has its peer at another address", NoWrite, func(w *world, n1, _, n3 fake) {
			crash(w, n1)
			n3.view.disk.Last.Index++
			n3.address = "a8:1"
		}),
		waiting("the leader has crashed during a move", "", func(w *world, n1, _, n3 fake) {
			crash(w, n1)
			n3.address, n3.view.started, n3.machine.moving = "a8:1", false, true
		}),
		waiting("the leader's port has just been closed", "", func(w *world, n1, _, _ fake) { w.links.closed[n1.address]++ }),
		waiting("the leader's port has long been closed", NoWrite, func(w *world, n1, _, _ fake) {
			w.links.closed[n1.address]++
			elapse(w, unreachableFor)
		}),
	})
}

func TestLiveness_Members(t *testing.T) {
	repeatTimes := func(w *world, from, to fake, count int) {
		for range count {
			w.checkProgress(&conn{p: from.process, peer: to.machine}, 1, position{index: 5})
		}
	}
	check(t, []scenario{
		{"a member stays behind", MemberBehind, func(_ *testing.T, _ *world, n1, n2, _ fake) { n1.view.applied, n2.view.applied = 5, 5 }},
		{"a member that is cut off stays behind", "", func(_ *testing.T, w *world, n1, n2, n3 fake) {
			n1.view.applied, n2.view.applied = 5, 5
			cut(w, n1, n3)
		}},
		{"a leader does not end a grant", LateExpiry, func(_ *testing.T, _ *world, n1, _, _ fake) { n1.view.timers[0] = timer{5, time.Millisecond} }},
		{"a leader does not end the grant of a slot", LateExpiry, func(_ *testing.T, _ *world, n1, _, _ fake) { n1.view.timers[2] = timer{5, time.Millisecond} }},
		{"a diverged member keeps running", NodeRuns, func(_ *testing.T, _ *world, n1, n2, n3 fake) {
			n1.view.applied, n2.view.applied, n3.view.applied, n3.corruptAt = 5, 5, 5, 4
		}},
		{"a request repeats", RequestRepeats, func(_ *testing.T, w *world, n1, n2, _ fake) { repeatTimes(w, n1, n2, repeatLimit) }},
		{"a leader goes back entry by entry", RequestRepeats, func(_ *testing.T, w *world, n1, n2, _ fake) {
			for back := range uint64(3 * repeatLimit) {
				w.checkProgress(&conn{p: n1.process, peer: n2.machine}, 1, position{index: 100 - back})
			}
		}},
		{"entries follow a snapshot that needed several attempts", "", func(_ *testing.T, w *world, n1, n2, _ fake) {
			for range repeatLimit - 1 {
				w.checkProgress(&conn{p: n1.process, peer: n2.machine}, 1, position{index: 5, isSnapshot: true})
			}
			repeatTimes(w, n1, n2, 1)
		}},
		{"a request repeats after each fault", "", func(_ *testing.T, w *world, n1, n2, n3 fake) {
			repeatTimes(w, n1, n2, repeatLimit-1)
			w.sleep(tick)
			crash(w, n3)
			repeatTimes(w, n1, n2, repeatLimit-1)
		}},
		{"a node counts other voters than its disk has", oracle.MembersGoBack, func(_ *testing.T, _ *world, _, n2, _ fake) { n2.view.voters = 1 }},
	})
}

// The leader pauses after each request that a fragile link breaks. Together, the pauses exceed the bound
// several times, so the verdict must depend on the cause and the length of each pause.
func TestLiveness_FragileLink(t *testing.T) {
	const limit, usualPause = 32 << 10, 110 * time.Millisecond
	bound := Plan{}.recoveryTime()
	catchUp := func(name string, want oracle.Name, size int, sends uint64, pause time.Duration) scenario {
		return scenario{name, want, func(_ *testing.T, w *world, n1, n2, n3 fake) {
			n1.view.applied, n2.view.applied, n3.machine.requestLimit = 100, 100, limit
			shared := new(link)
			for attempt := range uint64(3 * bound / pause) {
				ours, theirs := net.Pipe()
				theirs.Close()
				c := &conn{Conn: ours, p: n1.process, peer: n3.machine, link: shared}
				w.checkProgress(c, 1, position{index: 1 + attempt/sends})
				_, _ = c.write(make([]byte, size)) // fails, because nobody reads
				w.sleep(pause)
				w.checkViews()
			}
			n3.view.applied = 100
		}}
	}
	check(t, []scenario{
		catchUp("the leader advances after each break", "", limit+1, 1, usualPause),
		catchUp("the leader repeats each request that broke", MemberBehind, limit+1, 4, usualPause),
		catchUp("the leader stalls after each break", MemberBehind, limit+1, 1, bound/2),
		catchUp("the leader pauses although the link breaks nothing", MemberBehind, limit, 1, usualPause),
	})
}

func TestExcuse_CountsOverlappingPeriodsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(Plan{}, false)
		defer w.abort()
		for range 3 {
			w.sleep(2 * time.Second)
			w.excuse(w.now(), time.Second)
		}
		w.excuse(3500*time.Millisecond, 0)
		want := []period{{2 * time.Second, 3 * time.Second}, {3500 * time.Millisecond, 7 * time.Second}}
		if !slices.Equal(w.live.excused, want) {
			t.Errorf("got the excused periods %v, want %v", w.live.excused, want)
		}
	})
}

func TestMembers_Changes(t *testing.T) {
	withoutN2 := func(n1 fake) oracle.Configuration {
		n1.world.machines[1].mayLeave = true
		return slices.Delete(slices.Clone(n1.view.disk.Servers), 1, 2)
	}
	check(t, []scenario{
		{"a voter is removed without the operator", UnsafeChange, func(_ *testing.T, w *world, n1, _, _ fake) {
			w.checkChange(n1.process, n1.view.disk.Servers[:2])
		}},
		{"a removal relies on a dead voter", UnsafeChange, func(_ *testing.T, w *world, n1, _, n3 fake) {
			crash(w, n3)
			w.sleep(tick)
			w.checkChange(n1.process, withoutN2(n1))
		}},
		{"a removal relies on a voter that dies at that moment", "", func(_ *testing.T, w *world, n1, _, n3 fake) {
			crash(w, n3)
			w.checkChange(n1.process, withoutN2(n1))
		}},
		{"a dead spare is promoted", UnsafeChange, func(_ *testing.T, w *world, n1, _, _ fake) {
			spare := oracle.Server{ID: "n4", Address: "a4:1", Voter: true}
			w.checkChange(n1.process, append(slices.Clone(n1.view.disk.Servers), spare))
		}},
		{"a member is moved to its old copy", StaleDirectory, func(t *testing.T, w *world, n1, _, _ fake) {
			old := addFake(t, w, "n2", "a8:1")
			old.machine.stale = true
			old.form(t, fakeFounders)
			next := slices.Clone(n1.view.disk.Servers)
			next[1].Address = old.address
			w.checkChange(n1.process, next)
		}},
	})
}

func TestMembers_SecondCluster(t *testing.T) {
	// replace replaces n1 with a node that has an empty directory and is configured as the only
	// initial member.
	replace := func(t *testing.T, w *world, n1 fake) fake {
		crash(w, n1)
		n1.machine.retired = true
		f := addFake(t, w, "n1", n1.address)
		f.witnesses = w.witnessesAtStart(f.process, cluster.Config{Founders: []cluster.Peer{{ID: "n1", Address: n1.address}}})
		return f
	}
	second := map[string]string{"n1": "new-dir"}
	check(t, []scenario{
		{"it forms while it is probed", SecondCluster, func(t *testing.T, w *world, n1, _, _ fake) { replace(t, w, n1).form(t, second) }},
		{"it forms while it is cut off", "", func(t *testing.T, w *world, n1, n2, n3 fake) {
			f := replace(t, w, n1)
			cut(w, f, n2)
			cut(w, f, n3)
			f.form(t, second)
			f.view.leads = true
		}},
		{"it keeps leading after the cut has healed", SecondCluster, func(t *testing.T, w *world, n1, n2, n3 fake) {
			f := replace(t, w, n1)
			cut(w, f, n2)
			cut(w, f, n3)
			f.form(t, second)
			f.view.leads = true
			w.change(func() { clear(w.links.cuts) })
		}},
	})
}

func TestMonitor_StoppedNode(t *testing.T) {
	stops := func(name string, want oracle.Name, err error, prepare func(*machine)) scenario {
		return scenario{name, want, func(_ *testing.T, w *world, _, n2, _ fake) {
			prepare(n2.machine)
			n2.node, n2.machine.heldDown = nil, 1
			w.locked(func() { w.stopped(n2.process, err) })
		}}
	}
	check(t, []scenario{
		stops("a healthy member", NodeStops, errors.New("diverged"), func(*machine) {}),
		stops("a member that wrongly believes that it was removed", NodeStops, &cluster.RemovedError{}, func(*machine) {}),
		stops("an old copy", "", errors.New("stale"), func(m *machine) { m.stale = true }),
	})
}
