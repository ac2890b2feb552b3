package membership

import (
	"slices"
	"testing"

	"leasehold/cluster/internal/replica"
	"leasehold/transport"
)

func TestGivesWay_FollowsTheTable(t *testing.T) {
	others := map[string]transport.Hello{
		"starting":       {},
		"starting alone": {Alone: true},
		"minority":       {Running: true, NoQuorum: true},
		"lone non-voter": {Running: true, NoQuorum: true, Alone: true},
		"single node":    {Running: true, Alone: true},
		"majority":       {Running: true},
	}
	// Each cell of the table lists the other nodes for which this node stops.
	var (
		always       = []string{"starting", "starting alone", "minority", "lone non-voter", "single node", "majority"}
		ifItRuns     = []string{"minority", "lone non-voter", "single node", "majority"}
		withQuorum   = []string{"single node", "majority"}
		withMajority = []string{"majority"}
		never        []string
	)
	for _, row := range []struct {
		name           string
		me             situation
		later, earlier []string
	}{
		{"has not run since its restore", justRestored, ifItRuns, always},
		{"starts, and finds no quorum", startsWithoutQuorum, ifItRuns, withMajority},
		{"runs as the only member", onlyMember, withQuorum, withMajority},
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
