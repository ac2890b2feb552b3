package swarm

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/torture/internal/oracle"
)

func TestEarlyElections_FollowOnlyLeaderFailuresWithFastFailover(t *testing.T) {
	on := Switches{true}
	for _, tc := range []struct {
		name     string
		switches Switches
		do       Action
		want     int
	}{
		{"a kill with the feature on", on, Kill, 1},
		{"a kill with the feature off", nil, Kill, 0},
		{"a kill with the feature on for a minority", Switches{true, true, false, false, false}, Kill, 0},
		{"a kill with the feature off on one node", Switches{false, true, true, true, true}, Kill, 1},
		{"a power cut with the feature off", nil, PowerCut, 0},
		{"a transfer", on, Transfer, 0},
		{"an orderly stop", on, Stop, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := Step{At: 5 * time.Second, Do: tc.do, To: Leader, For: 5 * time.Second}
			if tc.do == Transfer {
				s.To = Follower
			}
			p := planWith(s)
			p.Founders, p.FastFailover = 5, tc.switches
			out := Run(t, p, false)
			trace := strings.Join(out.Trace, "\n")
			if leaders := out.Events[BeginsToLead]; leaders < 2 || out.EarlyElections != tc.want || strings.Count(trace, "early election") != tc.want {
				t.Errorf("got %d leaders and %d early elections, want a new leader and %d:\n%s", leaders, out.EarlyElections, tc.want, trace)
			}
		})
	}
}

func TestEarlyElections_OccurInDrawnPlanOnlyWithFastFailover(t *testing.T) {
	// Find the first plan that enables fast failover and begins by killing the leader of a settled
	// cluster.
	var p Plan
	for seed, found := uint64(1), false; !found; seed++ {
		p = Generate(seed)
		s := p.Steps[0]
		found = p.FastFailover.mode() == allOn && p.Founders >= 3 && s.Do == Kill && s.To == Leader && s.Until == "" &&
			s.At > 4*time.Second && s.For > time.Second && p.Steps[1].At > s.At+time.Second
	}
	if out := Run(t, p, false); out.EarlyElections == 0 {
		t.Errorf("no early election in\n%v\n%s", p, strings.Join(out.Trace, "\n"))
	}
	p.FastFailover = nil
	if out := Run(t, p, false); out.EarlyElections > 0 {
		t.Errorf("%d early elections in\n%v\n%s", out.EarlyElections, p, strings.Join(out.Trace, "\n"))
	}
}

func TestEarlyElections_Oracle(t *testing.T) {
	send := func(from, to fake, request any) { (&conn{p: from.process, peer: to.machine}).sends(request) }
	vote := func(term uint64) any { return &raft.RequestVoteRequest{Term: term, LeadershipTransfer: true} }
	check(t, []scenario{
		{"the feature is off", EarlyElection, func(_ *testing.T, _ *world, _, n2, n3 fake) { send(n2, n3, vote(2)) }},
		{"the feature is on", "", func(_ *testing.T, _ *world, _, n2, n3 fake) {
			n2.machine.fast = true
			send(n2, n3, vote(2))
		}},
		{"the leader has transferred leadership", "", func(_ *testing.T, _ *world, n1, n2, n3 fake) {
			send(n1, n2, &raft.TimeoutNowRequest{})
			send(n2, n1, vote(2))
			send(n2, n3, vote(2))
		}},
		{"two elections follow one transfer", EarlyElection, func(_ *testing.T, _ *world, n1, n2, n3 fake) {
			send(n1, n2, &raft.TimeoutNowRequest{})
			send(n2, n3, vote(2))
			send(n2, n3, vote(3))
		}},
	})
}

func TestElections_InSteadyCluster(t *testing.T) {
	steady := func(name string, want oracle.Name, play func(w *world, n1, n2, n3 fake)) scenario {
		return scenario{name, want, func(_ *testing.T, w *world, n1, n2, n3 fake) {
			n1.ledTerm, n1.machine.fast, n2.machine.fast, n3.machine.fast = 1, true, true, true
			elapse(w, w.plan.still())
			play(w, n1, n2, n3)
		}}
	}
	crashLeader := func(w *world, n1 fake) {
		w.change(func() {
			w.expectFailover(n1.process)
			n1.machine.process, n1.dead = nil, true
		})
	}
	check(t, []scenario{
		steady("a follower that is cut off begins a term", LeaderDisrupted, func(w *world, n1, n2, _ fake) {
			cut(w, n1, n2)
			w.checkDisruption(n2.process, 2)
		}),
		steady("a majority that is cut off begins a term", "", func(w *world, n1, n2, n3 fake) {
			cut(w, n1, n2)
			cut(w, n1, n3)
			w.checkDisruption(n2.process, 2)
		}),
		steady("nobody replaces a crashed leader", SlowFailover, func(w *world, n1, _, _ fake) { crashLeader(w, n1) }),
		steady("a second fault follows the crash", "", func(w *world, n1, n2, n3 fake) {
			crashLeader(w, n1)
			cut(w, n2, n3)
		}),
		steady("a transfer fails", TransferFails, func(w *world, n1, _, _ fake) { w.expectTransfer(n1.node, "n2")(errNoLeader) }),
		steady("a transfer to a crashed node fails", "", func(w *world, n1, n2, _ fake) {
			crash(w, n2)
			w.expectTransfer(n1.node, "n2")(errNoLeader)
		}),
	})
}
