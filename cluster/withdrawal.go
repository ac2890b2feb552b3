package cluster

import (
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// withdrawal keeps a node from leading. The library has no call that makes a leader step down
// without a successor, so a withdrawn node stops sending: its followers miss the heartbeats and
// elect another leader, and its own Raft steps down for lack of a quorum. It requests no votes,
// but it still votes and receives entries. To Raft this is a network that loses messages, which
// is always safe.
//
// Only the watchdog's goroutine begins and ends a withdrawal.
type withdrawal struct {
	node  *Node
	cause atomic.Pointer[error] // nil unless the node has withdrawn
}

// reason returns why the node has withdrawn, or nil if it has not.
func (w *withdrawal) reason() error {
	if cause := w.cause.Load(); cause != nil {
		return *cause
	}
	return nil
}

// begin withdraws the node. If it leads, it stops serving immediately.
func (w *withdrawal) begin(cause error) {
	w.cause.Store(&cause)
	if l := w.node.leading.Load(); l != nil {
		l.cancel()
	}
}

func (w *withdrawal) end() { w.cause.Store(nil) }

// withdrawingTransport drops the requests of leaders and candidates during a withdrawal.
type withdrawingTransport struct {
	*raftTransport
	withdrawal *withdrawal
}

// AppendEntries implements raft.Transport.
func (t withdrawingTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := t.withdrawal.reason(); err != nil {
		return err
	}
	return t.raftTransport.AppendEntries(id, target, args, resp)
}

// InstallSnapshot implements raft.Transport.
func (t withdrawingTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.withdrawal.reason(); err != nil {
		return err
	}
	return t.raftTransport.InstallSnapshot(id, target, args, resp, data)
}

// RequestPreVote implements raft.WithPreVote.
func (t withdrawingTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.withdrawal.reason(); err != nil {
		return err
	}
	return t.raftTransport.RequestPreVote(id, target, args, resp)
}

// RequestVote implements raft.Transport.
func (t withdrawingTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := t.withdrawal.reason(); err != nil {
		return err
	}
	return t.raftTransport.RequestVote(id, target, args, resp)
}
