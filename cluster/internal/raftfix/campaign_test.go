package raftfix

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestCampaign_StartsElectionOnlyInGivenTerm(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.serve("n3:1", nil)
		f.fill(3, 3)
		synctest.Wait()
		if f.shim.Campaign(1) {
			t.Error("Campaign(1) = true on a follower in term 2, want false")
		}
		if !f.shim.Campaign(2) {
			t.Fatal("an idle follower does not campaign")
		}
		synctest.Wait()
		if got := f.shim.role(); got != (role{raft.Leader, 3}) {
			t.Errorf("the node is %v, want the leader of term 3", got)
		}
		if f.shim.Campaign(3) {
			t.Error("a leader campaigns")
		}
	})
}

func TestCampaign_DoesNotWaitForBusyRaft(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.fill(3, 3)
		snapshot, sender := io.Pipe() // Raft's main goroutine reads it
		f.shim.deliver(raft.RPC{Command: snapshotRequest(2, 9, 5), Reader: snapshot, RespChan: make(chan raft.RPCResponse, 1)})
		synctest.Wait()
		if f.shim.Campaign(2) {
			t.Error("the node campaigns while Raft processes another request")
		}
		sender.Close()
		synctest.Wait()
		if got := f.shim.role(); got != (role{raft.Follower, 2}) {
			t.Errorf("the node is %v, want a follower in term 2", got)
		}
	})
}

func TestLastEntry_IsInLogOrSnapshot(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.fill(3, 3)
		if term, index := f.shim.LastEntry(); term != 2 || index != 3 {
			t.Errorf("the log ends with entry %d of term %d, want entry 3 of term 2", index, term)
		}
		if !f.installSnapshot(4, 9) {
			t.Fatal("the snapshot was rejected")
		}
		if term, index := f.shim.LastEntry(); term != 4 || index != 9 {
			t.Errorf("the log ends with entry %d of term %d, want the snapshot's entry 9 of term 4", index, term)
		}
	})
}

// Another node keeps its connection in a pool, and may need it for a pre-vote and then for a vote.
func TestCampaign_KeepsConnectionsOfOtherNodes(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.fill(3, 3)
		if !f.shim.Campaign(2) {
			t.Fatal("an idle follower does not campaign")
		}
		for range 2 {
			f.appendEntries(raft.AppendEntriesRequest{Term: 4}) // fails the test if the connection is closed
		}
	})
}
