package membership

import (
	"slices"
	"testing"

	"leasehold/cluster/internal/replica"
	"leasehold/transport"
)

func TestGivesWay_FollowsTheTable(t *testing.T) {
	others := map[string]transport.Hello{
		"starting":       {Level: 2},
		"starting alone": {Level: 2, Alone: true},
		"minority":       {Level: 2, Running: true, NoQuorum: true},
		"lone non-voter": {Level: 2, Running: true, NoQuorum: true, Alone: true},
		"single node":    {Level: 2, Running: true, Alone: true},
		"majority":       {Level: 1, Running: true},
		"early starting": {},
		"early running":  {Running: true}, // It does not say whether it has a quorum or is alone.
	}
	// Each cell of the table lists the other nodes for which this node stops.
	var (
		always        = []string{"starting", "starting alone", "early starting", "minority", "lone non-voter", "single node", "majority", "early running"}
		ifItRuns      = []string{"minority", "lone non-voter", "single node", "majority", "early running"}
		withQuorum    = []string{"single node", "majority", "early running"}
		withMajority  = []string{"majority", "early running"}
		knownMajority = []string{"majority"}
		never         []string
	)
	for _, row := range []struct {
		name           string
		me             situation
		later, earlier []string
	}{
		{"has not run since its restore", justRestored, ifItRuns, always},
		{"starts, and finds no quorum", startsWithoutQuorum, ifItRuns, knownMajority},
		{"runs as the only member", onlyMember, withQuorum, knownMajority},
		{"runs with other members", anyOtherNode, withMajority, never},
	} {
		for name, other := range others {
			for isLater, stopsFor := range map[bool][]string{true: row.later, false: row.earlier} {
				if got, want := givesWay(row.me, other, isLater), slices.Contains(stopsFor, name); got != want {
					t.Errorf("a node that %s meets %q (later life: %v): givesWay = %v, want %v", row.name, name, isLater, got, want)
				}
			}
		}
	}
}

func TestIsRestoredID_RecognizesOnlyTheIDsOfRestores(t *testing.T) {
	for _, index := range []uint64{0, 1, 1<<64 - 1} {
		if id := RestoredID(index); !isRestoredID(id) {
			t.Errorf("isRestoredID(%q) = false for a restore at index %d, want true", id, index)
		}
	}
	if id := replica.RandomID(); isRestoredID(id) {
		t.Errorf("isRestoredID(%q) = true for a random ID, want false", id)
	}
}
