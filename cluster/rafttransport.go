package cluster

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// raftTransport wraps Raft's transport. It works around faults of Raft (v1.8.0), each of
// which is described at the method that does so.
//
// # Heartbeats
//
// Raft changes its state on one main goroutine, which a slow disk may block for long. A leader
// would take such a follower for dead. So Raft's transport processes heartbeats on the goroutine
// that received them, where Raft does everything that an AppendEntries may ask for, concurrently
// with its main goroutine:
//
//   - An old leader that hears of a newer term adopts it, while its main goroutine may be about
//     to append a client's entry. That entry gets the newer term, so that one index and term
//     stand for two entries, one here and one of the real leader.
//   - A candidate that hears from its old leader returns to that leader's term, although its
//     main goroutine has saved the next term, and has voted in it.
//
// So a heartbeat is processed concurrently only if it changes neither state nor term: on a
// follower that is in the leader's term already. All others wait for Raft's main goroutine.
type raftTransport struct {
	*raft.NetworkTransport
	node *Node
	rpcs chan raft.RPC // to Raft's main goroutine

	replication replication
}

func newRaftTransport(n *Node, below *raft.NetworkTransport) *raftTransport {
	t := &raftTransport{NetworkTransport: below, node: n, rpcs: make(chan raft.RPC)}
	t.replication.send = below.AppendEntries
	n.tasks.Go(t.run)
	return t
}

// Consumer implements raft.Transport.
func (t *raftTransport) Consumer() <-chan raft.RPC { return t.rpcs }

func (t *raftTransport) run() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			switch request := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				t.node.acceptAfterSnapshot(request)
			case *raft.RequestVoteRequest:
				t.node.acceptCandidate(&request.RPCHeader)
			case *raft.RequestPreVoteRequest:
				t.node.acceptCandidate(&request.RPCHeader)
				if t.node.election.refusesPreVote(request.Term) {
					rpc.Respond(&raft.RequestPreVoteResponse{Term: request.Term}, nil)
					continue
				}
			}
			t.deliver(rpc)
		case <-t.node.closing.Done():
			return
		}
	}
}

// deliver waits until Raft's main goroutine takes a message.
func (t *raftTransport) deliver(rpc raft.RPC) {
	select {
	case t.rpcs <- rpc:
	case <-t.node.closing.Done():
	}
}

// SetHeartbeatHandler implements raft.Transport.
func (t *raftTransport) SetHeartbeatHandler(process func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if !t.node.heartbeats.process(t.node, rpc, process) {
			t.deliver(rpc)
		}
	})
}

// heartbeats are those that Raft processes concurrently with its main goroutine. Each holds the
// lock for reading, so that wait can wait for all of them.
type heartbeats struct{ inFlight sync.RWMutex }

// process has Raft process a heartbeat, unless that would change its state or term.
func (h *heartbeats) process(n *Node, rpc raft.RPC, process func(raft.RPC)) (processed bool) {
	h.inFlight.RLock()
	defer h.inFlight.RUnlock()
	request, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || !n.started() || n.raft.State() != raft.Follower || n.raft.CurrentTerm() != request.Term {
		return false
	}
	process(rpc)
	return true
}

// wait returns when none is in flight. Raft's main goroutine calls it before it begins a new
// term, since the node may have become a candidate while one was in flight.
func (h *heartbeats) wait() {
	h.inFlight.Lock()
	defer h.inFlight.Unlock()
}

// acceptAfterSnapshot makes Raft accept entries that directly follow this node's snapshot.
// Raft looks in its log for the entry before them, but after an installed snapshot the log
// begins later. If the leader dies right then, and its last entries have to be replaced, the
// node would reject all that the next leader sends, until that has a newer snapshot.
func (n *Node) acceptAfterSnapshot(a *raft.AppendEntriesRequest) {
	if a.PrevLogEntry == 0 || !errors.Is(n.stores.Log.GetLog(a.PrevLogEntry, new(raft.Log)), raft.ErrLogNotFound) {
		return
	}
	if kept, _ := n.stores.Snapshots.List(); len(kept) > 0 && kept[0].Index == a.PrevLogEntry && kept[0].Term == a.PrevLogTerm {
		a.PrevLogEntry, a.PrevLogTerm = 0, 0 // as before entry 1: there is nothing to compare
	}
}

// acceptCandidate makes Raft consider a candidate that is no voter by this node's log. Raft
// would refuse to vote for it. But the log may lack the latest configuration, in which it is a
// voter, and if the leader is lost, this node's vote may be needed for a majority. What makes a
// vote safe is the comparison of the logs, not the configuration. So the request gets the id of
// some voter; Raft needs it for nothing else.
func (n *Node) acceptCandidate(from *raft.RPCHeader) {
	for _, s := range n.servers() {
		if s.Suffrage == raft.Voter {
			from.ID = []byte(s.ID)
			return
		}
	}
}

// AppendEntries implements raft.Transport. While the disk hangs it sends nothing, not even
// a heartbeat, so that the others elect a leader that works.
func (t *raftTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := t.node.stores.Hung(); err != nil {
		return err
	}
	return t.replication.appendEntries(id, target, args, resp)
}

var errDeposed = errors.New("this node no longer leads, and its snapshot is of a newer term")

// InstallSnapshot implements raft.Transport. A goroutine that replicates to a node which was
// down may outlive its term, and still sends the latest snapshot. If that is of a newer term,
// the follower would install it without adopting that term. When it starts again, it would
// find a snapshot from a later term than it knows, and conclude that its vote was lost.
func (t *raftTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if args.LastLogTerm > args.Term {
		return errDeposed
	}
	return t.NetworkTransport.InstallSnapshot(id, target, args, resp, data)
}

// RequestPreVote implements raft.WithPreVote.
func (t *raftTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	t.node.election.requestsPreVote()
	return t.NetworkTransport.RequestPreVote(id, target, args, resp)
}

// RequestVote implements raft.Transport.
func (t *raftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	termBegan := t.node.election.latestTermBegan()
	err := t.NetworkTransport.RequestVote(id, target, args, resp)
	if err == nil {
		t.node.election.voteTook(time.Since(termBegan))
	}
	return err
}
