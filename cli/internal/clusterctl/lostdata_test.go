package clusterctl

import (
	"strings"
	"testing"

	"leasehold/httpapi/wire"
)

// Half of the nodes are not a majority, so they cannot replace the other half.
func TestLostDataAdvice_AdvisesAReplacementOnlyIfAMajorityRemains(t *testing.T) {
	c := cluster{dir: t.TempDir(), nodes: firstNodes(4)}
	lost := wire.Status{Waiting: "in which NODE is a member with another data directory"}
	for want, statuses := range map[string]map[string]wire.Status{
		"To make it a new member":            {"n1": lost},
		"The other nodes are not a majority": {"n1": lost, "n2": lost},
	} {
		if got := string(c.lostDataAdvice(statuses)); !strings.Contains(got, want) {
			t.Errorf("if %d of 4 nodes have lost their data, the advice is %q, want it to contain %q", len(statuses), got, want)
		}
	}
}
