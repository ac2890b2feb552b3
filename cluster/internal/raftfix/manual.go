package raftfix

import (
	"context"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Manual mode lets a student drive Raft step by step. It uses only what Raft must tolerate anyway:
// timers that fire early or late, and requests that are delayed or carry fewer entries. It rests on
// one rule: a request is repeated until it is answered or its sender's role ends (section 5.5 of the
// paper). So the outcome of a step does not depend on how long the student waits before the next one.
//
// The library has no call that fires the election timer, so manual mode gives this node's own Raft
// two local requests:
//
//	follower ── TimeoutNow (Shim.Campaign) ──▶ candidate in the next term ── votes ──▶ leader
//	    ▲                                          │                                     │
//	    └────────── an empty AppendEntries of the current term (Resign) ─────────────────┘
//
// Both requests race with the messages of other nodes. A resignation that arrives in a later term is
// ignored. One that arrives just after the candidate has won deposes it, as CheckQuorum could. A node
// that has resigned keeps its term and its vote, so it can neither vote nor lead in that term again.

const (
	// never is the length of Raft's timers. The library doubles it at most, which must not overflow.
	never = 10 * 365 * 24 * time.Hour
	// idlePause is the pause after a request that could make no progress. It equals the library's
	// CommitTimeout, the interval of an idle leader's empty requests.
	idlePause = 50 * time.Millisecond
)

// Link is the state of the link from this node to a peer.
type Link struct {
	Cut   bool   // this node may send nothing
	Limit uint64 // this node may send no entry above this index
}

// Manual wraps the network of a [Shim] in manual mode. It takes the place of the shim's [Tap], so the
// shim itself knows nothing about this mode. It sits above the real tap, which therefore sees each
// request as it is really sent.
type Manual struct {
	Tap
	shim *Shim
	link func(peer raft.ServerID) Link

	inTransfer *atomic.Bool // see transferFlag; set before Raft receives its first request
	answered   sync.Map     // for each peer, the term of the previous request, if the peer has answered it
}

// NewManual is like [New], for manual mode. The configuration must have a Tap.
func NewManual(cfg Config, link func(peer raft.ServerID) Link) (*Shim, *Manual) {
	m := &Manual{Tap: cfg.Tap, link: link}
	cfg.Tap, cfg.ElectionTimeout = m, never
	dial := cfg.Dial
	cfg.Dial = func(ctx context.Context, member raft.ServerID, address raft.ServerAddress) (net.Conn, error) {
		conn, err := dial(ctx, member, address)
		if err != nil {
			return nil, err
		}
		return patientConn{conn}, nil
	}
	m.shim = New(cfg)
	return m.shim, m
}

// patientConn is a connection on which a request never times out. Otherwise a slow or paused voter could
// grant a request that has timed out, and then refuse the repeated request (see stableStore.Get).
type patientConn struct{ net.Conn }

func (patientConn) SetDeadline(time.Time) error { return nil }

// Configure turns off the election timers, CheckQuorum, Pre-Vote and periodic snapshots, and makes a
// snapshot replace all entries that it covers. The long timers also end the library's periodic
// heartbeats. An idle leader still sends empty AppendEntries requests, which are the heartbeats of the
// paper.
func (*Manual) Configure(cfg *raft.Config) {
	cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLeaseTimeout = never, never, never
	cfg.PreVoteDisabled = true
	cfg.SnapshotInterval, cfg.TrailingLogs = never, 0
}

// transferFlag returns the library's private flag that marks a candidate as started by TimeoutNow.
//
// While the flag is set, a candidate ignores both the leader of its term and a second TimeoutNow. Only
// its election timer ends that state. The timer cannot be shortened, because LeaderLeaseTimeout is its
// lower bound and cannot be reloaded. A new Raft instance would start as a follower, but it would also
// forget the commit index and apply the log a second time. So manual mode clears the flag.
func transferFlag(r *raft.Raft) *atomic.Bool {
	return (*atomic.Bool)(reflect.ValueOf(r).Elem().FieldByName("candidateFromLeadershipTransfer").Addr().UnsafePointer())
}

// Started implements [Tap].
func (m *Manual) Started(r *raft.Raft, lastTerm, lastIndex uint64) {
	m.inTransfer = transferFlag(r)
	m.Tap.Started(r, lastTerm, lastIndex)
}

// Received implements [Tap]. It makes a candidate that hears from the leader of its term a follower
// (section 5.2).
func (m *Manual) Received(rpc raft.RPC) {
	m.Tap.Received(rpc)
	var term uint64
	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		term = request.Term
	case *raft.InstallSnapshotRequest:
		term = request.Term
	default:
		return
	}
	if m.shim.role() == (role{raft.Candidate, term}) {
		m.resign(m.shim.closing, term)
	}
}

// Resign makes a leader or a candidate a follower. It gives up when ctx ends.
func (m *Manual) Resign(ctx context.Context) {
	if now := m.shim.role(); now.state != raft.Follower {
		m.resign(ctx, now.term)
	}
}

// resign gives Raft an empty AppendEntries request that names no leader, and waits for the response.
func (m *Manual) resign(ctx context.Context, term uint64) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.shim.closing, cancel)()

	m.inTransfer.Store(false)
	done := make(chan raft.RPCResponse, 1)
	request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term}
	select {
	case m.shim.rpcs <- raft.RPC{Command: request, RespChan: done}:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// Timeout makes a follower or a candidate start an election, and returns the term of that election.
// An error means that no election was started.
func (m *Manual) Timeout(ctx context.Context) (uint64, error) {
	s := m.shim
	if !slices.ContainsFunc(s.servers(), func(v raft.Server) bool { return v.ID == s.id && v.Suffrage == raft.Voter }) {
		return 0, errors.New("it is not a voter")
	}
	before := s.role()
	switch before.state {
	case raft.Leader:
		return 0, errors.New("it is a leader, and a leader has no election timer")
	case raft.Candidate:
		m.resign(ctx, before.term)
	}
	began := false
	poll(ctx, func() bool {
		began = began || s.Campaign(before.term)
		return s.role().term > before.term
	})
	if !began {
		return 0, errors.New("it is busy, or another election has just begun; try again")
	}
	return before.term + 1, nil
}

// Wrap implements [Tap].
func (m *Manual) Wrap(below NetworkTransport) NetworkTransport {
	return manualNetwork{m.Tap.Wrap(below), m}
}

// manualNetwork holds back requests and entries as the links demand.
type manualNetwork struct {
	NetworkTransport
	*Manual
}

// await waits until the link to a peer is not cut. A request that waits here cannot arrive after its
// sender's role has ended, unlike the bytes that a cut connection holds back.
func (m *Manual) await(peer raft.ServerID, sender role) (Link, error) {
	for m.shim.closing.Err() == nil {
		link := m.link(peer) // Read the link first: the role may end just before the link opens.
		if m.shim.role() != sender {
			break
		}
		if !link.Cut {
			return link, nil
		}
		m.answered.Delete(peer)
		time.Sleep(idlePause)
	}
	return Link{}, errTermEnded
}

// RequestVote repeats the request until it is answered. It marks the request as part of a transfer, so
// that a voter considers it even while the voter knows a leader.
func (n manualNetwork) RequestVote(id raft.ServerID, route raft.ServerAddress, request *raft.RequestVoteRequest, response *raft.RequestVoteResponse) error {
	marked := *request // The library shares the request between its goroutines.
	marked.LeadershipTransfer = true
	for {
		if _, err := n.await(id, role{raft.Candidate, request.Term}); err != nil {
			return err
		}
		if n.NetworkTransport.RequestVote(id, route, &marked, response) == nil {
			return nil
		}
		time.Sleep(idlePause)
	}
}

// AppendEntries removes the entries above the link's limit. Like limitBytes, it changes the library's
// own request, from which the library computes nextIndex and matchIndex when the call returns.
//
// A peer that has not answered the previous request gets no entries. Otherwise the entries could wait in
// a dial, and arrive after a lower limit was set.
func (n manualNetwork) AppendEntries(id raft.ServerID, route raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	link, err := n.await(id, role{raft.Leader, request.Term})
	if err != nil {
		return err
	}
	if len(request.Entries) > 0 && link.Limit <= request.PrevLogEntry {
		defer time.Sleep(idlePause) // The library would offer the same entries again immediately.
	}
	if term, _ := n.answered.LoadAndDelete(id); term != request.Term {
		link.Limit = 0
	}
	for len(request.Entries) > 0 && lastMatched(request) > link.Limit {
		request.Entries = request.Entries[:len(request.Entries)-1]
	}
	limitCommit(request)
	if err = n.NetworkTransport.AppendEntries(id, route, request, response); err == nil {
		n.answered.Store(id, request.Term)
	}
	return err
}

// InstallSnapshot holds back a snapshot that covers entries above the link's limit. Meanwhile, it sends
// heartbeats, because the library sends the peer nothing else during this call. A peer with a higher
// term gets the snapshot despite the limit: it will refuse the snapshot, and so depose this leader.
func (n manualNetwork) InstallSnapshot(id raft.ServerID, route raft.ServerAddress, request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader) error {
	for {
		var reply raft.AppendEntriesResponse
		if err := n.AppendEntries(id, route, &raft.AppendEntriesRequest{RPCHeader: request.RPCHeader, Term: request.Term}, &reply); err != nil {
			return err
		}
		if link := n.link(id); !link.Cut && (reply.Term > request.Term || request.LastLogIndex <= link.Limit) {
			return n.NetworkTransport.InstallSnapshot(id, route, request, response, data)
		}
		time.Sleep(idlePause)
	}
}
