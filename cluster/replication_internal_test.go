package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

// appendOf is the request of a term's leader with its entries from first to last.
func appendOf(term, first, last uint64) *raft.AppendEntriesRequest {
	request := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: first - 1, PrevLogTerm: term}
	for index := first; index <= last; index++ {
		request.Entries = append(request.Entries, &raft.Log{Index: index, Term: term})
	}
	return request
}

// A follower has accepted entry 5 of term 2. The leader stores more, and then Raft makes its call.
// Raft is told of a success only if the follower has accepted all entries of that very call.
func TestReplication_SendsEarly(t *testing.T) {
	type request = raft.AppendEntriesRequest
	for _, tt := range []struct {
		name   string
		stored []*request
		call   *request
		early  string   // what becomes of an early request: it is "refused", "lost", or else accepted
		want   []string // on the wire
	}{
		{"the same entries", []*request{appendOf(2, 6, 7)}, appendOf(2, 6, 7), "", []string{"early 2:6-7"}},
		{"fewer", []*request{appendOf(2, 6, 7)}, appendOf(2, 6, 6), "", []string{"early 2:6-7"}},
		{"more", []*request{appendOf(2, 6, 7), appendOf(2, 8, 9)}, appendOf(2, 6, 9), "", []string{"early 2:6-7", "late 2:8-9"}},
		{"older ones", []*request{appendOf(2, 6, 7)}, appendOf(2, 4, 7), "", []string{"early 2:6-7", "late 2:4-7"}},
		{"a heartbeat", []*request{appendOf(2, 6, 7)}, appendOf(2, 1, 0), "", []string{"early 2:6-7", "late 2:1-0"}},
		{"the follower lags", []*request{appendOf(2, 8, 9)}, appendOf(2, 6, 9), "", []string{"late 2:6-9"}},
		{"stored in a later term", []*request{appendOf(4, 6, 7)}, appendOf(4, 6, 7), "", []string{"late 4:6-7"}},
		{"called in a later term", []*request{appendOf(2, 6, 7)}, appendOf(4, 6, 7), "", []string{"early 2:6-7", "late 4:6-7"}},
		{"refused", []*request{appendOf(2, 6, 7)}, appendOf(2, 6, 9), "refused", []string{"early 2:6-7"}},
		{"lost", []*request{appendOf(2, 6, 7)}, appendOf(2, 6, 9), "lost", []string{"early 2:6-7"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var when string
			var sent []string
			r := replication{send: func(_ raft.ServerID, _ raft.ServerAddress, a *request, response *raft.AppendEntriesResponse) error {
				sent = append(sent, fmt.Sprintf("%s %d:%d-%d", when, a.Term, a.PrevLogEntry+1, a.PrevLogEntry+uint64(len(a.Entries))))
				if when == "early" && tt.early == "lost" {
					return errors.New("lost")
				}
				response.Success = when != "early" || tt.early == ""
				return nil
			}}
			if err := r.appendEntries("n2", "", appendOf(2, 5, 5), new(raft.AppendEntriesResponse)); err != nil {
				t.Fatal(err)
			}
			when, sent = "early", nil
			for _, a := range tt.stored {
				r.sendEarly([]raft.Server{{ID: "n1"}, {ID: "n2"}}, a.Entries, 5)
			}
			r.tasks.Wait()
			when = "late"
			var response raft.AppendEntriesResponse
			err := r.appendEntries("n2", "", tt.call, &response)
			if !slices.Equal(sent, tt.want) || response.Success != (tt.early == "") || (err != nil) != (tt.early == "lost") {
				t.Errorf("sent %q, want %q; success %v, error %v", sent, tt.want, response.Success, err)
			}
		})
	}
}
