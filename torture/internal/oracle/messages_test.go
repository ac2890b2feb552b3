package oracle

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

type appendRequest = raft.AppendEntriesRequest

func TestMessages_Elections(t *testing.T) {
	check(t, []scenario{
		{"a later leader with a majority", nil, func(_, n2, n3 *node) { n2.elect(3, n3) }},
		{"a second leader in a term", []Name{TwoLeaders}, func(_, n2, n3 *node) { n3.append(n2, &appendRequest{Term: 2}, true) }},
		{"a leader that continues its term after a restart", []Name{TwoLeaders}, func(n1, n2, _ *node) {
			n1.restart()
			n1.append(n2, &appendRequest{Term: 2}, true)
		}},
		{"a second vote in a term", []Name{TwoVotes}, func(_, n2, n3 *node) { n3.requestVote(2, n2, true) }},
		{"a leader whose request for a vote was denied", []Name{MinorityElects}, func(_, n2, n3 *node) {
			n2.setTerm(3)
			n2.requestVote(3, n3, false)
			n2.append(n3, &appendRequest{Term: 3}, true)
		}},
		{"a leader with two votes of five", []Name{MinorityElects}, func(_, n2, n3 *node) {
			n2.write(members(3, 2, voters("n1", "n2", "n3", "n4~n4-dir", "n5~n5-dir")))
			n2.elect(3, n3)
		}},
		{"a leader without a committed entry", []Name{LeaderIncomplete}, func(n1, n2, n3 *node) {
			replicate(command(3, 2), n1, n2)
			n1.append(n2, &appendRequest{Term: 2, PrevLogEntry: 3, LeaderCommitIndex: 3}, true)
			n3.elect(3, n2)
		}},
		{"a leader without an uncommitted entry", nil, func(n1, n2, n3 *node) {
			n1.write(command(3, 2))
			n3.elect(3, n2)
		}},
	})
}

func TestMessages_Replication(t *testing.T) {
	// depose makes n2 the leader of term 3. n2 commits entry 3 and replicates it to n1.
	depose := func(n1, n2, n3 *node) {
		n2.elect(3, n1)
		replicate(command(3, 3), n2, n1)
		n2.append(n1, &appendRequest{Term: 3, PrevLogEntry: 3, LeaderCommitIndex: 3}, true)
	}
	check(t, []scenario{
		{"a late request of an ended term", nil, func(n1, n2, n3 *node) {
			depose(n1, n2, n3)
			n1.append(n3, &appendRequest{Term: 2, PrevLogEntry: 2, LeaderCommitIndex: 2}, true)
		}},
		{"an entry of a later term", []Name{LaterTerm}, func(n1, n2, n3 *node) {
			depose(n1, n2, n3)
			n1.append(n3, &appendRequest{Term: 2, PrevLogEntry: 2, Entries: []*raft.Log{command(3, 3)}}, true)
		}},
		{"a commit index of a later term", []Name{LaterTerm}, func(n1, n2, n3 *node) {
			depose(n1, n2, n3)
			n1.append(n3, &appendRequest{Term: 2, PrevLogEntry: 3, LeaderCommitIndex: 3}, true)
		}},
		{"a snapshot of a later term", []Name{LaterTerm}, func(n1, _, n3 *node) {
			n1.dial("n3:1", n3).Sent(n1.encode([]byte{2}, raft.InstallSnapshotRequest{Term: 2, LastLogIndex: 3, LastLogTerm: 3}))
		}},
		{"a commit index beyond the request", []Name{CommitUnmatched}, func(n1, _, n3 *node) {
			n1.append(n3, &appendRequest{Term: 2, PrevLogEntry: 1, LeaderCommitIndex: 2}, true)
		}},
	})
}

func TestMessages_Addressee(t *testing.T) {
	fromStart := &appendRequest{Term: 2, Entries: []*raft.Log{members(1, 1, voters("n1", "n2", "n3"))}}
	check(t, []scenario{
		{"another member responds", []Name{WrongMember}, func(n1, n2, _ *node) {
			n1.appendOn(n1.dial("n3:1", n2), &appendRequest{Term: 2}, true)
		}},
		{"the leader goes back after a rejection", nil, func(n1, _, n3 *node) {
			n1.append(n3, &appendRequest{Term: 2, PrevLogEntry: 2}, false)
			n1.append(n3, fromStart, true)
		}},
		{"the leader goes back after another member's rejection", []Name{WrongMember}, func(n1, n2, n3 *node) {
			n1.append(n2, &appendRequest{Term: 2, PrevLogEntry: 2}, false)
			n1.append(n3, fromStart, true)
		}},
	})
}

func TestMessages_PreviousOwnerOfAnAddress_MayRespondOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n1, n2, _ := healthy(t)
		pooled, swapped := n1.dial("n2:1", n2), voters("n1", "n2", "n3")
		swapped.Servers[1].Address, swapped.Servers[2].Address = "elsewhere:1", "n2:1"
		n1.write(members(3, 2, swapped))
		n1.appendOn(pooled, &appendRequest{Term: 2}, true)
		wantViolations(t, c)

		time.Sleep(supersededFor + time.Second)
		n1.appendOn(pooled, &appendRequest{Term: 2}, true)
		wantViolations(t, c, WrongMember)
	})
}
