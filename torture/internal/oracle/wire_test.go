package oracle

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"leasehold/transport"
)

func TestConn_LongRequest_IsCheckedAtAnyLength(t *testing.T) {
	for _, extra := range []int{-1, 0, 1} {
		c, n1, n2, _ := healthy(t)
		e := command(3, 3) // of a later term than the request
		e.Data = make([]byte, piece)
		request := &appendRequest{Term: 2, PrevLogEntry: 2, Entries: []*raft.Log{e}}
		e.Data = make([]byte, 3*piece+extra-len(n1.encode([]byte{0}, request)))
		encoded := n1.encode([]byte{0}, request)
		if len(encoded) != 2*piece+extra {
			t.Fatalf("the request has %d bytes, want %d", len(encoded), 2*piece+extra)
		}
		conn := n1.dial("n2:1", n2)
		for part := range slices.Chunk(encoded, piece) {
			conn.Sent(part)
		}
		conn.Received(n1.encode(nil, "", raft.AppendEntriesResponse{Success: true}))
		wantViolations(t, c, LaterTerm)
	}
}

func TestConn_Responses_MayArriveByteByByte(t *testing.T) {
	c, _, n2, n3 := healthy(t)
	conn := n3.Dialed("n2:1")
	receive := func(b []byte) {
		for part := range slices.Chunk(b, 1) {
			conn.Received(part)
		}
	}
	conn.Sent(frame(kindRaft, transport.Hello{ID: "n3"}))
	receive(frame(1, transport.Hello{ID: n2.id, Address: "n2:1", Incarnation: "n2-dir"}))
	conn.Sent(n3.encode([]byte{1}, raft.RequestVoteRequest{Term: 2}))
	receive(n3.encode(nil, "", raft.RequestVoteResponse{Granted: true}))
	wantViolations(t, c, TwoVotes)
}

func TestConn_OtherChannels_AreNotDecoded(t *testing.T) {
	_, n1, _, _ := healthy(t)
	if got := n1.Dialed("n2:1").Sent(frame(kindJoin, transport.Hello{})); got != (Join{}) {
		t.Errorf("got %v for the preamble of a join, want Join", got)
	}
	probe := n1.Dialed("n2:1")
	probe.Sent(frame(2, transport.Hello{}))
	probe.Received(frame(1, transport.Hello{}))
	if got := probe.Sent(n1.encode([]byte{0}, appendRequest{Term: 2})); got != nil {
		t.Errorf("got %v on a probe connection, want nil", got)
	}
}
