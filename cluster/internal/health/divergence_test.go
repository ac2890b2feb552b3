package health

import (
	"testing"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
	"leasehold/lease"
	"leasehold/transport"
)

// Under load, two nodes are never at the same applied index, and they are too far apart to compare
// their most recent state hashes. The comparison must still find a common index.
func TestComparison_FindsADifferenceAtAnyDistance(t *testing.T) {
	applyUpTo := func(m *fsm.Machine, last uint64, holder string) {
		for i := m.Marks()[1].Index + 1; i <= last; i++ {
			var c lease.Command = lease.Release{Name: "absent", Holder: "h", Token: 1}
			if i == 1 {
				c = lease.Acquire{Name: "job", Holder: holder, RequestID: "1", TTL: 1e9}
			}
			m.Apply(&raft.Log{Index: i, Term: 1, Data: fsm.EncodeCommand(c)})
		}
	}
	for name, lead := range map[string]int{"the peer is ahead": 5000, "the peer is behind": -5000} {
		for _, holder := range []string{"alice", "mallory"} {
			own, peer := fsm.New(fsm.Config{}), fsm.New(fsm.Config{})
			var c comparison
			for applied := 6001; applied < 20_000; applied += 3000 {
				applyUpTo(own, uint64(applied), "alice")
				applyUpTo(peer, uint64(applied+lead), holder)
				marks := peer.Marks()
				c.update([]transport.Mark{transport.Mark(marks[0]), transport.Mark(marks[1])}, own, uint64(applied))
			}
			if c.index == 0 || c.differs != (holder != "alice") {
				t.Errorf("%s and has granted the lease to %s: compared at index %d, differs is %v; want a difference only for mallory", name, holder, c.index, c.differs)
			}
		}
	}
}
