package swarm

import (
	"strings"
	"testing"
	"time"
)

// These tests check that Run executes the steps of a plan on real nodes. They ignore violations, which
// are the subject of TestSearch.

func planWith(steps ...Step) Plan {
	return Plan{Founders: 3, Latency: time.Millisecond, Flush: time.Millisecond, WriteEvery: time.Second, Steps: steps}
}

func TestRun_Event_TriggersAStepAtItsActor(t *testing.T) {
	out := Run(t, planWith(Step{On: BeginsToLead, Do: Kill, To: Actor, For: time.Hour, Until: BeginsToLead}), false)
	trace := strings.Join(out.Trace, "\n")
	first, _, _ := strings.Cut(trace, " leads in term")
	if leader := first[len(first)-len("n1"):]; !strings.Contains(trace, "kill "+leader+" (actor)") {
		t.Errorf("the first leader, %s, was not killed:\n%s", leader, trace)
	}
	if out.Duration > time.Minute || out.Grants == 0 || out.Claimed == 0 {
		t.Errorf("got %d grants in %v, with liveness required for %v; want the election of the next leader to end the step:\n%s", out.Grants, out.Duration, out.Claimed, trace)
	}
}

func TestRun_MovedDirectory_LeavesACopyThatCanStart(t *testing.T) {
	out := Run(t, planWith(
		Step{At: 3 * time.Second, Do: Move, To: Follower, For: 10 * time.Second},
		Step{At: 15 * time.Second, Do: Revive, To: Same, For: time.Second},
	), false)
	if out.Actions[Move] != 1 || out.Actions[Revive] != 1 {
		t.Errorf("got the actions %v, want a move and a revival:\n%s", out.Actions, strings.Join(out.Trace, "\n"))
	}
}
