package raftfix

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestCampaign_StartsElectionOnlyInGivenTerm(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.serve("n3:1", nil)
		f.fill(3, 3)
		synctest.Wait()
		if f.shim.Campaign(1) {
			t.Error("a follower in term 2 campaigns for the end of term 1")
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

// awaitRefusedPreVote waits until the timer of n1 has fired in term 2, and n3 has refused its
// pre-vote with a response of the given term. n3 grants only the votes of a leadership transfer,
// like a follower that still knows a leader.
func (f *fixture) awaitRefusedPreVote(responseTerm uint64) {
	trans := f.transport("n3:1")
	go func() {
		for {
			select {
			case rpc := <-trans.Consumer():
				switch request := rpc.Command.(type) {
				case *raft.RequestPreVoteRequest:
					rpc.Respond(&raft.RequestPreVoteResponse{Term: responseTerm}, nil)
				case *raft.RequestVoteRequest:
					rpc.Respond(&raft.RequestVoteResponse{Term: request.Term, Granted: request.LeadershipTransfer}, nil)
				}
			case <-f.t.Context().Done():
				return
			}
		}
	}()
	f.fill(3, 3)
	f.until("the timer of n1 fires", func() bool { return f.raft.State() == raft.Candidate })
	synctest.Wait()
}

func TestCampaign_OverrulesPreVoteRefusedForKnownLeader(t *testing.T) {
	// A voter that objects to the candidate's log responds with the term of the request.
	for responseTerm, want := range map[uint64]role{2: {raft.Leader, 3}, 3: {raft.Candidate, 2}} {
		run(t, func(t *testing.T, f *fixture) {
			f.awaitRefusedPreVote(responseTerm)
			if !f.shim.Campaign(2) {
				t.Fatal("a node that waits for pre-votes does not campaign")
			}
			synctest.Wait()
			if got := f.shim.role(); got != want {
				t.Errorf("after a refusal with term %d the node is %v, want %v", responseTerm, got, want)
			}
		})
	}
}

func TestCampaign_GivesWayToRivalThatGotPreVote(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.awaitRefusedPreVote(2)
		var response raft.RequestPreVoteResponse
		f.must(f.remote.RequestPreVote("n1", "n1:1", &raft.RequestPreVoteRequest{RPCHeader: header("n3"), Term: 3, LastLogIndex: 3, LastLogTerm: 2}, &response))
		synctest.Wait()
		if campaigns := f.shim.Campaign(2); !response.Granted || campaigns {
			t.Fatalf("the pre-vote is %v and Campaign returns %v, want true and false", response.Granted, campaigns)
		}
		time.Sleep(rivalGrace)
		synctest.Wait()
		if !f.shim.Campaign(2) {
			t.Error("the node does not campaign, although the rival has requested no vote")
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
