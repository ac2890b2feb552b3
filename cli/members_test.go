package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"leasehold/httpapi/wire"
)

// A node that is still waiting for the other initial members has no member list. The command must
// say so, and must not warn about a lost majority.
func TestMembers_NoClusterYet(t *testing.T) {
	t.Parallel()
	address, other := unusedAddress(t), unusedAddress(t)
	n1 := startAsync(t, filepath.Join(t.TempDir(), "data"), address, "--cluster", "n1="+address+",n2="+other)
	n1.until(t, "it waits for n2", func() bool { return strings.Contains(n1.stderr.String(), "waiting for n2") })
	r := run(t, address, "members")
	r.expect(t, exitDone, "is not in a cluster yet; \"leasehold status\" shows what it is waiting for", "")
	if strings.Contains(r.stdout, "majority") {
		t.Errorf("members mentions a majority before the cluster has formed:\n%s", r.stdout)
	}
	run(t, address, "status").expect(t, exitDone, "waiting for n2", "")
}

// A member's level is the newest log format that it supports. The levels differ only during an
// upgrade.
func TestLevelNote_AppearsOnlyDuringAnUpgrade(t *testing.T) {
	c := wire.Cluster{Members: []wire.Member{{ID: "n1", Level: 2}, {ID: "n2"}}}
	if got := levelNote(c); got != "" {
		t.Errorf("a member that has never responded causes the note %q", got)
	}
	c.Members[1].Level = 1
	if got := levelNote(c); !strings.HasPrefix(got, "n1 has level 2, n2 has level 1; ") {
		t.Errorf("the note is %q, want it to list level 2 for n1 and level 1 for n2", got)
	}
}

func TestFaultToleranceNote_DoesNotCountAVoterThatCannotReadTheData(t *testing.T) {
	c := wire.Cluster{Voters: 3, Majority: 2}
	for id, level := range map[string]int{"n1": 2, "n2": 2, "n3": 1} {
		c.Members = append(c.Members, wire.Member{ID: id, Suffrage: "voter", Reachable: new(true), Level: level})
	}
	for stateLevel, want := range map[int]string{
		1: "3 voters, 3 reachable, a majority is 2: the cluster tolerates 1 more failure",
		2: "3 voters, 3 reachable (n3 cannot read the data until upgraded), a majority is 2: one more failure stops the cluster",
	} {
		nodes := []node{{ID: "n1", status: wire.Status{Level: 2, StateLevel: stateLevel}}}
		if got := new(program).faultToleranceNote(c, nodes); got != want {
			t.Errorf("with data of level %d, the note is %q, want %q", stateLevel, got, want)
		}
	}
}

func TestFaultToleranceNote_DoesNotCountAStuckVoter(t *testing.T) {
	c := wire.Cluster{Voters: 3, Majority: 2}
	for id, waiting := range map[string]string{"n1": "", "n2": "is stuck", "n3": ""} {
		c.Members = append(c.Members, wire.Member{ID: id, Suffrage: "voter", Reachable: new(true), Waiting: waiting})
	}
	const want = "3 voters, 3 reachable (n2 cannot catch up), a majority is 2: one more failure stops the cluster"
	if got := new(program).faultToleranceNote(c, nil); got != want {
		t.Errorf("the note is %q, want %q", got, want)
	}
}

func TestFaultToleranceNote_DoesNotCountANonvoter(t *testing.T) {
	voter := wire.Member{Suffrage: "voter", Reachable: new(true)}
	nonvoter := wire.Member{Suffrage: "nonvoter", Reachable: new(true)}
	c := wire.Cluster{Voters: 2, Majority: 2, Members: []wire.Member{voter, voter, nonvoter}}
	const want = "2 voters, 2 reachable, a majority is 2: one more failure stops the cluster"
	if got := new(program).faultToleranceNote(c, nil); got != want {
		t.Errorf("the note is %q, want %q", got, want)
	}
}

func TestFaultToleranceNote_CountsOneVoterInTheSingular(t *testing.T) {
	c := wire.Cluster{Voters: 1, Majority: 1, Members: []wire.Member{{Suffrage: "voter", Reachable: new(true)}}}
	const want = "1 voter, 1 reachable, a majority is 1: one more failure stops the cluster"
	if got := new(program).faultToleranceNote(c, nil); got != want {
		t.Errorf("the note is %q, want %q", got, want)
	}
}

func TestFaultToleranceNote_WithoutQuorum_SpeaksOnlyOfTheRespondingNode(t *testing.T) {
	c := wire.Cluster{Voters: 3, Majority: 2, Members: []wire.Member{{Suffrage: "voter", Reachable: new(true)}, {Suffrage: "voter"}, {Suffrage: "voter"}}}
	const want = "3 voters, 1 reachable, a majority is 2: the node that responded has no quorum; if a majority is connected elsewhere, it can still grant and expire leases"
	if got := new(program).faultToleranceNote(c, nil); got != want {
		t.Errorf("the note is %q, want %q", got, want)
	}
}

func TestMemberNote_CallsOnlyARespondingNodeTheLeader(t *testing.T) {
	leader := wire.Node{ID: "n1"}
	for reachable, want := range map[bool]string{true: "leader", false: "last known leader, but silent"} {
		if got := memberNote(wire.Member{Node: leader, Reachable: &reachable}, &leader); got != want {
			t.Errorf("with reachable=%v, the note is %q, want %q", reachable, got, want)
		}
	}
}
