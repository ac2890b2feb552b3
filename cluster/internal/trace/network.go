package trace

import (
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/raftfix"
)

// The recorder sits between the workarounds of package raftfix and the network. So it sees a request
// as it is on the wire: after the sender's workarounds, and before the receiver's.

var _ raftfix.Tap = (*Recorder)(nil)

// Wrap implements raftfix.Tap. The result records the requests that it sends, their responses, and
// the heartbeats that it receives.
func (t *Recorder) Wrap(below raftfix.NetworkTransport) raftfix.NetworkTransport {
	t.senders.self = below.LocalAddr()
	return &network{below, t}
}

// Received implements raftfix.Tap.
func (t *Recorder) Received(rpc raft.RPC) {
	record, from := describe(rpc.Command)
	if from == nil {
		return
	}
	record.Type, record.Peer = Received, t.cfg.NodeID(t.senders.note(from))
	if record.RPC == AppendEntries {
		record.ComparedTerm = t.termBeforeLast(record.LogIndex)
	}
	t.add(&record)
}

// termBeforeLast returns the term of the entry at index, or 0 if the log has no such entry. It also
// returns 0 for the last entry, whose term the recorder knows without reading the log.
func (t *Recorder) termBeforeLast(index uint64) uint64 {
	if t.raft.Load() == nil || t.log == nil || index == 0 || index >= t.cfg.StoredIndex() {
		return 0
	}
	var entry raft.Log
	if t.log.GetLog(index, &entry) != nil {
		return 0
	}
	return entry.Term
}

// describe returns the fields that the records of a request have in common, and the request's
// header. The header is nil for an unknown request.
func describe(request any) (Record, *raft.RPCHeader) {
	switch r := request.(type) {
	case *raft.AppendEntriesRequest:
		rpc := AppendEntries
		if r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0 {
			rpc = Heartbeat // the library's own criterion
		}
		return Record{RPC: rpc, RequestTerm: r.Term, LogIndex: r.PrevLogEntry, LogTerm: r.PrevLogTerm, Entries: uint32(len(r.Entries)), LeaderCommit: r.LeaderCommitIndex}, &r.RPCHeader
	case *raft.RequestPreVoteRequest:
		return Record{RPC: PreVote, RequestTerm: r.Term, LogIndex: r.LastLogIndex, LogTerm: r.LastLogTerm}, &r.RPCHeader
	case *raft.RequestVoteRequest:
		return Record{RPC: RequestVote, RequestTerm: r.Term, LogIndex: r.LastLogIndex, LogTerm: r.LastLogTerm, Transfer: r.LeadershipTransfer}, &r.RPCHeader
	case *raft.InstallSnapshotRequest:
		return Record{RPC: InstallSnapshot, RequestTerm: r.Term, LogIndex: r.LastLogIndex, LogTerm: r.LastLogTerm}, &r.RPCHeader
	case *raft.TimeoutNowRequest:
		return Record{RPC: TimeoutNow}, &r.RPCHeader
	}
	return Record{}, nil
}

type network struct {
	raftfix.NetworkTransport
	trace *Recorder
}

func (n *network) SetHeartbeatHandler(handle func(raft.RPC)) {
	n.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		n.trace.Received(rpc)
		handle(rpc)
	})
}

func (n *network) AppendEntries(id raft.ServerID, route raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	sent := n.sending(id, request)
	err := n.NetworkTransport.AppendEntries(id, route, request, response)
	n.returned(sent, response.Term, response.Success, err)
	return err
}

func (n *network) RequestPreVote(id raft.ServerID, route raft.ServerAddress, request *raft.RequestPreVoteRequest, response *raft.RequestPreVoteResponse) error {
	sent := n.sending(id, request)
	err := n.NetworkTransport.RequestPreVote(id, route, request, response)
	n.returned(sent, response.Term, response.Granted, err)
	return err
}

func (n *network) RequestVote(id raft.ServerID, route raft.ServerAddress, request *raft.RequestVoteRequest, response *raft.RequestVoteResponse) error {
	sent := n.sending(id, request)
	err := n.NetworkTransport.RequestVote(id, route, request, response)
	n.returned(sent, response.Term, response.Granted, err)
	return err
}

func (n *network) InstallSnapshot(id raft.ServerID, route raft.ServerAddress, request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader) error {
	sent := n.sending(id, request)
	err := n.NetworkTransport.InstallSnapshot(id, route, request, response, data)
	n.returned(sent, response.Term, response.Success, err)
	return err
}

func (n *network) TimeoutNow(id raft.ServerID, route raft.ServerAddress, request *raft.TimeoutNowRequest, response *raft.TimeoutNowResponse) error {
	sent := n.sending(id, request)
	err := n.NetworkTransport.TimeoutNow(id, route, request, response)
	n.returned(sent, 0, true, err)
	return err
}

// sending adds a Sent record and returns it.
func (n *network) sending(to raft.ServerID, request any) Record {
	record, _ := describe(request)
	record.Type, record.Peer = Sent, n.trace.cfg.NodeID(to)
	n.trace.add(&record)
	return record
}

// returned adds the Response record that belongs to a Sent record.
func (n *network) returned(record Record, term uint64, success bool, err error) {
	record.Type, record.Request, record.Error = Response, record.Seq, err != nil
	if err == nil {
		record.ResponseTerm, record.Success = term, success
	}
	n.trace.add(&record)
}

// maxSenders bounds the table of senders while members come and go.
const maxSenders = 256

// senders remembers which member has last sent a request from each address. The library stores a
// vote as an address, and the candidate need not be in this node's configuration. The table also
// provides a sender's ID as a string, so only the first request of a sender allocates.
type senders struct {
	self raft.ServerAddress // this node's address; set before Raft starts

	mu        sync.Mutex // guards byAddress
	byAddress map[string]raft.ServerID
}

// note remembers the sender of a request, and returns its ID.
func (s *senders) note(from *raft.RPCHeader) raft.ServerID {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := s.byAddress[string(from.Addr)]
	if string(id) != string(from.ID) {
		if s.byAddress == nil || len(s.byAddress) >= maxSenders {
			s.byAddress = make(map[string]raft.ServerID)
		}
		id = raft.ServerID(from.ID)
		s.byAddress[string(from.Addr)] = id
	}
	return id
}

// nodeAt returns the ID of the node at an address, or "" if no request has come from there.
func (t *Recorder) nodeAt(address []byte) string {
	s := &t.senders
	if string(address) == string(s.self) {
		return t.cfg.Self
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return t.cfg.NodeID(s.byAddress[string(address)])
}
