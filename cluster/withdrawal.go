package cluster

import "sync/atomic"

// withdrawal keeps a node from leading. The library has no call that makes a leader step down
// without a successor, so a withdrawn node stops sending: its followers miss the heartbeats and
// elect another leader, and its own Raft steps down for lack of a quorum. It requests no votes,
// but it still votes and receives entries. To Raft this is a network that loses messages, which
// is always safe. The shim drops the requests (raftfix.Config.Withdrawn).
//
// Only the watchdog's goroutine begins and ends a withdrawal.
type withdrawal struct {
	node  *Node
	cause atomic.Pointer[error] // nil unless the node has withdrawn
}

// reason returns why the node has withdrawn, or nil if it has not. A node that has failed counts as
// withdrawn, so it serves nothing between its failure and Close.
func (w *withdrawal) reason() error {
	if cause := w.cause.Load(); cause != nil {
		return *cause
	}
	return w.node.Err()
}

// begin withdraws the node. If it leads, it stops serving immediately.
func (w *withdrawal) begin(cause error) {
	w.cause.Store(&cause)
	if l := w.node.leading.Load(); l != nil {
		l.cancel()
	}
}

func (w *withdrawal) end() { w.cause.Store(nil) }
