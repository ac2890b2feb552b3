package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/cluster/internal/trace"
)

func newTracedCluster(t *testing.T, configure func(*cluster.Config)) *clustertest.Cluster {
	return clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
		cfg.Trace = true
		if configure != nil {
			configure(cfg)
		}
	}})
}

// traces holds the records of each node.
type traces map[string][]trace.Record

// readTraces waits until the cluster is idle, reads the traces of the running nodes, and checks each
// trace against its node.
func readTraces(t *testing.T, c *clustertest.Cluster) traces {
	t.Helper()
	time.Sleep(2 * time.Second)
	synctest.Wait()
	all := make(traces)
	for _, id := range c.Running() {
		page := c.Node(id).Trace().Read(0, 20000)
		if page.Dropped != 0 || len(page.Records) == 0 {
			t.Fatalf("%s has %d records and has dropped %d", id, len(page.Records), page.Dropped)
		}
		all[id] = page.Records
		checkOrder(t, id, page.Records)
		checkFinalState(t, c.Node(id), page.Records)
	}
	return all
}

// find returns the records of a node that match.
func (all traces) find(id string, matches func(trace.Record) bool) []trace.Record {
	return slices.DeleteFunc(slices.Clone(all[id]), func(r trace.Record) bool { return !matches(r) })
}

// request holds the fields of a Raft request that both its sender and its receiver record.
type request struct {
	from, to                string
	rpc                     trace.RPC
	term, logIndex, logTerm uint64
	entries                 uint32
	transfer                bool
}

func requestOf(node string, r trace.Record) request {
	from, to := node, r.Peer
	if r.Type == trace.Received {
		from, to = to, from
	}
	return request{from, to, r.RPC, r.RequestTerm, r.LogIndex, r.LogTerm, r.Entries, r.Transfer}
}

// checkOrder checks that the records of one node are in order and consistent with each other.
func checkOrder(t *testing.T, id string, records []trace.Record) {
	t.Helper()
	if records[0].Type != trace.Role {
		t.Fatalf("the trace of %s begins with %+v", id, records[0])
	}
	role, term := records[0], records[0].Term
	for i, r := range records[1:] {
		previous, problem := records[i], ""
		switch {
		case r.Seq != previous.Seq+1 || r.At < previous.At || r.Term < previous.Term || r.CommitIndex < previous.CommitIndex:
			problem = "is out of order"
		case r.Term > term:
			problem = "has a term that was not stored"
		case r.Type == trace.Role && r.Role == role.Role && r.Leader == role.Leader:
			problem = "changes nothing"
		case r.Type == trace.Role:
			role = r
		case r.Role != role.Role || r.Type == trace.Received && r.Leader != role.Leader:
			problem = "disagrees with the last role record"
		case r.Type == trace.Response:
			if sent := records[r.Request-1]; sent.Type != trace.Sent || requestOf(id, sent) != requestOf(id, r) {
				problem = fmt.Sprintf("does not belong to %+v", sent)
			}
		case r.Stored == trace.WriteTerm && r.StoredTerm <= term:
			problem = "stores a term that is not new"
		case r.Stored == trace.WriteTerm:
			term = r.StoredTerm
		}
		if problem != "" {
			t.Fatalf("%s: record %+v %s; it follows %+v", id, r, problem, previous)
		}
	}
}

// checkFinalState checks that a trace ends in the node's state, and that the recorded appends and
// truncations result in the node's log.
func checkFinalState(t *testing.T, n *cluster.Node, records []trace.Record) {
	t.Helper()
	var leader string
	log := make(map[uint64]cluster.LogEntry)
	for _, r := range records {
		if r.Type == trace.Role {
			leader = r.Leader
		}
		for i := r.LogIndex; r.Type == trace.Stored && i < r.LogIndex+uint64(r.Entries); i++ {
			if _, exists := log[i]; exists == (r.Stored == trace.WriteAppend) {
				t.Errorf("%s: %+v overwrites entry %d or deletes a missing entry", n.ID(), r, i)
			}
			delete(log, i)
			if r.Stored == trace.WriteAppend {
				log[i] = cluster.LogEntry{Term: r.LogTerm, Kind: r.Kind}
			}
		}
	}
	last, status := records[len(records)-1], n.Status()
	if last.Term != status.Term || last.LastIndex != status.LastIndex || last.CommitIndex != status.CommitIndex || leader != status.Leader.ID {
		t.Errorf("%s: the trace ends with leader %q and %+v, but the status is %+v", n.ID(), leader, last, status)
	}
	page, err := n.Log(records[0].LastIndex+1, 1000)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range page.Entries {
		if got := log[e.Index]; got.Term != e.Term || got.Kind != e.Kind {
			t.Errorf("%s: entry %d is a %s of term %d, but the trace has a %q of term %d", n.ID(), e.Index, e.Kind, e.Term, got.Kind, got.Term)
		}
	}
}

// checkRequests checks that every received request was sent, and that every request with a response
// was received. The traces must include every node that has run.
func checkRequests(t *testing.T, all traces) {
	t.Helper()
	counts := map[trace.Type]map[request]int{trace.Sent: {}, trace.Received: {}, trace.Response: {}}
	for id, records := range all {
		for _, r := range records {
			if r.RPC != 0 && !r.Error {
				counts[r.Type][requestOf(id, r)]++
			}
		}
	}
	for _, byRequest := range counts {
		for r := range byRequest {
			sent, received, responses := counts[trace.Sent][r], counts[trace.Received][r], counts[trace.Response][r]
			if received > sent || responses > received {
				t.Errorf("%+v was sent %d times and received %d times, and has %d responses", r, sent, received, responses)
			}
		}
	}
}

// checkElection checks that the traces show how a node has won a term: each vote that it counted
// was stored by the voter, and it had the vote of another node before it became the leader.
func checkElection(t *testing.T, all traces, winner string, term uint64) {
	t.Helper()
	hasVoted := func(voter string) bool {
		votes := all.find(voter, func(r trace.Record) bool { return r.Stored == trace.WriteVote && r.StoredTerm == term })
		return len(votes) == 1 && votes[0].Peer == winner
	}
	if !hasVoted(winner) {
		t.Errorf("%s has not stored one vote for itself in term %d", winner, term)
	}
	granted := 0
	for _, r := range all[winner] {
		switch {
		case r.Type == trace.Response && r.RPC == trace.RequestVote && r.RequestTerm == term && r.Success:
			granted++
			if r.ResponseTerm != term || !hasVoted(r.Peer) {
				t.Errorf("%s has not stored the vote %+v", r.Peer, r)
			}
		case r.Type == trace.Role && r.Role == raft.Leader && r.Term == term:
			if granted == 0 || r.Leader != winner {
				t.Errorf("%s became the leader with %d votes of others: %+v", winner, granted, r)
			}
			return
		}
	}
	t.Errorf("the trace of %s does not show that it leads term %d", winner, term)
}

func TestTrace_FirstElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTracedCluster(t, nil)
		leader := c.Leader()
		mustAcquire(t, leader, acquire("a", "alice", "r1", time.Hour))
		all := readTraces(t, c)
		checkRequests(t, all)
		checkElection(t, all, leader.ID(), leader.Status().Term)
		for _, rpc := range []trace.RPC{trace.PreVote, trace.RequestVote, trace.AppendEntries, trace.Heartbeat} {
			if len(all.find(leader.ID(), func(r trace.Record) bool { return r.Type == trace.Response && r.RPC == rpc && r.Success })) == 0 {
				t.Errorf("the leader has no successful response to a %v", rpc)
			}
		}
	})
}

// An isolated leader sends and stores nothing when it steps down, so no other record reveals the
// change of role. The trace must still record it at the time when it happens.
func TestTrace_RoleRecordHasTheTimeOfTheChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTracedCluster(t, nil)
		old := c.Leader()
		c.Isolate(old.ID())
		for waited := 0; old.Status().Role == cluster.Leader; waited++ {
			if waited == 10000 {
				t.Fatal("the isolated leader has not stepped down")
			}
			time.Sleep(time.Millisecond)
			synctest.Wait()
		}
		page := old.Trace().Read(0, 20000)
		roles := traces{"": page.Records}.find("", func(r trace.Record) bool { return r.Type == trace.Role })
		if last := roles[len(roles)-1]; last.Role != raft.Follower || last.Leader != "" || page.Now-last.At > time.Millisecond {
			t.Errorf("at %v the last role record is %+v, want a follower without a leader, recorded within the last millisecond", page.Now, last)
		}
	})
}

func TestTrace_TruncationAfterPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTracedCluster(t, nil)
		old := c.Leader()
		mustAcquire(t, old, acquire("a", "alice", "r1", time.Hour))
		time.Sleep(time.Second)
		before := old.Status()
		c.Isolate(old.ID())
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		if _, err := old.Acquire(limited, acquire("b", "bob", "r2", time.Hour)); !isUnknown(err) {
			t.Fatalf("the acquire on the isolated leader returned %v, want an unknown outcome", err)
		}
		uncommitted := old.Status().LastIndex - before.LastIndex
		next := c.Leader(others(c, old.ID())...)
		time.Sleep(10 * time.Second) // The old leader's calls time out.
		c.Heal()
		c.Until("the old leader has caught up", func() bool { return old.Applied() == next.Applied() })

		all := readTraces(t, c)
		checkRequests(t, all)
		checkElection(t, all, next.ID(), next.Status().Term)
		deletes := all.find(old.ID(), func(r trace.Record) bool { return r.Stored == trace.WriteDelete })
		if len(deletes) != 1 || deletes[0].LogIndex != before.LastIndex+1 || uint64(deletes[0].Entries) != uncommitted {
			t.Errorf("got the truncations %+v, want one of %d entries after index %d", deletes, uncommitted, before.LastIndex)
		}
		if len(all.find(old.ID(), func(r trace.Record) bool { return r.Error && !r.Success && r.ResponseTerm == 0 })) == 0 {
			t.Error("the isolated node has recorded no failed call")
		}
	})
}

// A member that has joined has a Raft ID that differs from its node ID. Here such a member becomes
// the leader through a transfer.
func TestTrace_TransferToJoinedMember_UsesNodeIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTracedCluster(t, nil)
		old := c.Leader()
		for _, id := range []string{"n4", "n5"} {
			c.Add(id)
			c.Start(id)
		}
		c.Until("n4 takes over", func() bool {
			_, err := old.Transfer(ctx, "n4")
			return err == nil
		})
		term := c.Leader("n4").Status().Term

		all := readTraces(t, c)
		checkRequests(t, all)
		checkElection(t, all, "n4", term)
		if len(all.find(old.ID(), func(r trace.Record) bool { return r.RPC == trace.TimeoutNow && r.Success && r.Peer == "n4" })) == 0 {
			t.Error("the old leader has no successful timeout_now to n4")
		}
		// A candidate that has won asks no further voters, so not every node has a request.
		var asked []trace.Record
		for id := range all {
			asked = append(asked, all.find(id, func(r trace.Record) bool {
				return r.Type == trace.Received && r.RPC == trace.RequestVote && r.RequestTerm == term
			})...)
		}
		if len(asked) < 2 {
			t.Errorf("the voters have received only the requests %+v", asked)
		}
		for _, r := range asked {
			lastTerm := r.LogTerm
			if r.LastIndex > r.LogIndex { // The winner's first entries have overtaken its request.
				lastTerm = term
			}
			if !r.Transfer || r.Peer != "n4" || r.LastTerm != lastTerm {
				t.Errorf("a voter has received %+v, want a transfer to n4 and the last term %d", r, lastTerm)
			}
		}
	})
}

func TestTrace_RestartAndSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTracedCluster(t, func(cfg *cluster.Config) {
			cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.SnapshotInterval = 1, 0, 100*time.Millisecond
		})
		c.Leader()
		time.Sleep(time.Second)
		behind := c.Follower()
		id, firstBoot, before := behind.ID(), behind.Trace().Read(0, 1).BootID, behind.Status()
		c.Crash(id)
		leader := transfer(t, c, others(c, c.Leader().ID())[0])
		for i := range 10 {
			mustAcquire(t, leader, acquire(fmt.Sprint("a", i), "alice", fmt.Sprint("r", i), time.Hour))
		}
		time.Sleep(time.Second) // The leader takes a snapshot and compacts its log.
		restarted := c.Start(id)
		c.Until("the follower has caught up", func() bool { return restarted.Applied() == leader.Applied() })

		all := readTraces(t, c)
		if restarted.Trace().Read(0, 1).BootID == firstBoot {
			t.Error("the boot ID has not changed")
		}
		if first := all[id][0]; first.Term != before.Term || first.LastIndex != before.LastIndex {
			t.Errorf("the first record is %+v, but the node crashed with %+v", first, before)
		}
		received := all.find(id, func(r trace.Record) bool { return r.Type == trace.Received })
		if first, last := received[0], received[len(received)-1]; first.LastTerm != before.Term || last.LastTerm != leader.Status().Term {
			t.Errorf("wrong term of the last entry in %+v or %+v", first, last)
		}
		installed := all.find(leader.ID(), func(r trace.Record) bool { return r.RPC == trace.InstallSnapshot && r.Success && r.Peer == id })
		if len(installed) == 0 || installed[0].LogIndex != restarted.Status().SnapshotIndex {
			t.Errorf("the leader has installed %+v, and the follower has %+v", installed, restarted.Status())
		}
		for node := range all {
			if deletes := all.find(node, func(r trace.Record) bool { return r.Stored == trace.WriteDelete }); len(deletes) > 0 {
				t.Errorf("%s has recorded compaction: %+v", node, deletes)
			}
		}
	})
}
