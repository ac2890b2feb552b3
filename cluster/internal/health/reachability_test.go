package health

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/replica"
	"leasehold/transport"
)

// No peer can reach the leader n1. It withdraws only if both other voters are up, however many
// nonvoters are up or down.
func TestReachability_CountsOnlyVoters(t *testing.T) {
	members := []raft.Server{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}, {ID: "n4", Suffrage: raft.Nonvoter}, {ID: "n5", Suffrage: raft.Nonvoter}}
	for _, tc := range []struct {
		down []string
		want bool
	}{
		{[]string{"n3"}, false},
		{[]string{"n4", "n5"}, true},
	} {
		contact := func(id string) replica.Contact {
			if slices.Contains(tc.down, id) {
				return replica.Contact{}
			}
			return replica.Contact{Heard: time.Now(), Hello: transport.Hello{Running: true, Unreachable: append(tc.down, "n1")}}
		}
		r := reachability{node: &node{Replica: &replica.Replica{ID: "n1"}, cfg: Config{Contact: contact}}}
		const leads = true
		if got := r.update(members).shouldWithdraw("n1", leads); got != tc.want {
			t.Errorf("with %v down, shouldWithdraw returns %v, want %v", tc.down, got, tc.want)
		}
	}
}
