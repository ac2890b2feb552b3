package oracle

import (
	"testing"

	"leasehold/lease"
)

func TestProcess_Writes(t *testing.T) {
	three := voters("n1", "n2", "n3")
	check(t, []scenario{
		{"a lower term after a restart", []Name{TermGoesBack}, func(n1, _, _ *node) {
			n1.restart()
			n1.setTerm(1)
		}},
		{"an entry before its term", []Name{LaterTerm}, func(_, n2, _ *node) { n2.write(command(3, 3)) }},
		{"two contents at one position", []Name{LogsDiffer}, func(n1, n2, _ *node) {
			n1.write(command(3, 2))
			other := command(3, 2)
			other.Data = []byte("other")
			n2.write(other)
		}},
		{"one entry after two different ones", []Name{LogsDiffer}, func(n1, n2, _ *node) {
			n1.write(command(3, 2))
			n2.elect(3, n1)
			n2.write(command(3, 3))
			replicate(command(4, 3), n2, n1)
		}},
		{"an entry that a snapshot covers", []Name{BelowSnapshot}, func(_, n2, _ *node) {
			n2.takeSnapshot(2, 2, three, 1)
			n2.restart()
			n2.write(command(2, 2))
		}},
		{"a snapshot with superseded members", []Name{MembersGoBack}, func(n1, n2, _ *node) {
			replicate(members(3, 2, voters("n1", "n2")), n1, n2)
			n2.takeSnapshot(3, 2, three, 1)
		}},
		{"compaction", nil, func(_, n2, _ *node) {
			n2.takeSnapshot(2, 2, three, 1)
			n2.delete(1, 2)
		}},
		{"an uncommitted entry is replaced", nil, func(n1, n2, n3 *node) {
			n1.write(command(3, 2))
			n2.elect(3, n3)
			replicate(command(3, 3), n2, n3)
			n2.Applied(lease.Entry{Index: 3, Term: 3}, noHash)
			n1.setTerm(3)
			n1.delete(3, 3)
			n1.write(command(3, 3))
			n1.Applied(lease.Entry{Index: 3, Term: 3}, noHash)
		}},
		{"a committed entry is deleted", []Name{CommitDeleted}, func(_, n2, _ *node) { n2.delete(2, 2) }},
	})
}

func noHash(uint64) (uint64, bool) { return 0, false }

func TestProcess_Commits(t *testing.T) {
	hash := func(h uint64) func(uint64) (uint64, bool) { return func(uint64) (uint64, bool) { return h, true } }
	check(t, []scenario{
		{"one of three commits", []Name{MinorityCommits}, func(n1, _, _ *node) {
			n1.write(command(3, 2))
			n1.Applied(lease.Entry{Index: 3, Term: 2}, noHash)
		}},
		{"a node with another directory is counted", []Name{MinorityCommits}, func(n1, _, _ *node) {
			replicate(members(3, 2, voters("n1", "n4~lost-dir")), n1, newNodeInTerm(n1, "n4"))
			n1.Applied(lease.Entry{Index: 3, Term: 2}, noHash)
		}},
		{"a majority of the new members commits", nil, func(n1, _, _ *node) {
			replicate(members(3, 2, voters("n1", "n4~n4-dir")), n1, newNodeInTerm(n1, "n4"))
			n1.Applied(lease.Entry{Index: 3, Term: 2}, noHash)
		}},
		{"a deposed leader applies its own entry", []Name{CommitsDiffer}, func(n1, n2, n3 *node) {
			n1.write(command(3, 2))
			n2.elect(3, n3)
			replicate(command(3, 3), n2, n3)
			n2.Applied(lease.Entry{Index: 3, Term: 3}, noHash)
			n1.Applied(lease.Entry{Index: 3, Term: 2}, noHash)
		}},
		{"equal states", nil, func(n1, n2, _ *node) {
			n1.Applied(lease.Entry{Index: 2, Term: 2}, hash(7))
			n2.Applied(lease.Entry{Index: 2, Term: 2}, hash(7))
		}},
		{"different states", []Name{StatesDiffer}, func(n1, n2, _ *node) {
			n1.Applied(lease.Entry{Index: 2, Term: 2}, hash(7))
			n2.Applied(lease.Entry{Index: 2, Term: 2}, hash(8))
		}},
	})
}

// newNodeInTerm returns a new node in the same cluster and term as the leader.
func newNodeInTerm(leader *node, id string) *node {
	n := newNode(leader.t, leader.checker, id, founders)
	n.setTerm(leader.State().Term)
	return n
}

func TestProcess_Grants(t *testing.T) {
	second, third := lease.Entry{Index: 2, Term: 2}, lease.Entry{Index: 3, Term: 2}
	check(t, []scenario{
		{"two leases in order", nil, func(n1, n2, _ *node) {
			replicate(command(3, 2), n1, n2)
			n1.Granted(n1.LatestGrant(), "a", second)
			n1.Granted(n1.LatestGrant(), "b", third)
			n1.Read(n1.LatestGrant(), 3)
		}},
		{"one lease twice", []Name{TwoHolders}, func(n1, n2, _ *node) {
			replicate(command(3, 2), n1, n2)
			n1.Granted(n1.LatestGrant(), "a", second)
			n1.Granted(n1.LatestGrant(), "a", third)
		}},
		{"a lower token for a later request", []Name{TokenFalls}, func(n1, n2, _ *node) {
			replicate(command(3, 2), n1, n2)
			n1.Granted(n1.LatestGrant(), "a", third)
			n1.Granted(n1.LatestGrant(), "b", second)
		}},
		{"a read that misses a grant", []Name{GrantLost}, func(n1, n2, _ *node) {
			n1.Granted(n1.LatestGrant(), "a", second)
			n2.Read(n2.LatestGrant(), 0)
		}},
	})
}

func TestProcess_State_FollowsTheDisk(t *testing.T) {
	c, n1, _, _ := healthy(t)
	want := func(last Position, servers string) {
		t.Helper()
		if s := n1.State(); s.Last != last || s.Servers.String() != servers || s.Term != 2 || s.Cluster != 1 {
			t.Errorf("got %+v, want %v and %s in term 2 of cluster 1", s, last, servers)
		}
	}
	n1.takeSnapshot(2, 2, voters("n1", "n2", "n3"), 1)
	n1.delete(1, 2)
	n1.write(members(3, 2, voters("n1", "n2")))
	want(Position{3, 2}, "[n1@n1:1 n2@n2:1]")
	n1.restart()
	want(Position{3, 2}, "[n1@n1:1 n2@n2:1]")
	n1.delete(3, 3)
	want(Position{2, 2}, "[n1@n1:1 n2@n2:1 n3@n3:1]")
	wantViolations(t, c)
}

func TestProcess_SecondCluster_HasItsOwnHistory(t *testing.T) {
	c, _, _, _ := healthy(t)
	lone := newNode(t, c, "n9", map[string]string{"n9": "n9-dir"})
	lone.setTerm(1)
	lone.write(members(1, 1, voters("n9")))
	if got := lone.State().Cluster; got != 2 {
		t.Errorf("got cluster %d, want 2", got)
	}
	wantViolations(t, c)
}
