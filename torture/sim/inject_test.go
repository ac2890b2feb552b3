package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/faults"
	"leasehold/torture/history"
)

// An empty list of peers selects all other nodes, so removing a node from its own peers must not
// turn the cut of one link into the isolation of that node.
func TestRun_CutFromItself_CutsNothing(t *testing.T) {
	cut := faults.Fault{Kind: faults.Cut, Peers: []string{"n3"}, DurationMillis: 500}
	o := Run(t, Config{Seed: 2, Nodes: 3, Duration: 8 * time.Second, Schedule: faults.Schedule{
		{AtMillis: 5000, Node: "n3", Fault: cut},
		{AtMillis: 6000, Node: faults.All, Fault: cut},
	}})
	var got []string
	for _, f := range o.History.Faults {
		if f.Kind == history.KindOf(cut) {
			got = append(got, f.Nodes[0]+"-"+strings.Join(f.Peers, ","))
		}
	}
	slices.Sort(got)
	if want := []string{"n1-n3", "n2-n3"}; !slices.Equal(got, want) || len(o.Failures) > 0 {
		t.Errorf("cut links: got %v, want %v; failures: %v", got, want, o.Failures)
	}
	if len(o.Skipped) != 1 || !strings.Contains(o.Skipped[0], "no link to itself") {
		t.Errorf("skipped: got %q, want only the first step", o.Skipped)
	}
}
