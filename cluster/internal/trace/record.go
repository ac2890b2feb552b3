// Package trace records what one Raft node does: the requests that it sends and receives, the
// changes of its role, and its writes to the disk. The web UI draws its messages and its replay
// from these records.
//
// A [Recorder] only observes. It changes no message, writes nothing to the disk, and keeps the latest
// records in two rings of a fixed size. Start with [Record]. Then read network.go and stores.go,
// which wrap the parts that Raft uses, and recorder.go, which keeps the records.
package trace

import (
	"time"

	"github.com/hashicorp/raft"
)

// Record is one observation. The fields that do not apply to its Type are zero.
type Record struct {
	Seq uint64        // position among all records of this Recorder, starting at 1
	At  time.Duration // monotonic time since the Recorder was created

	// The state that Raft has in memory. Raft updates that state after a write, so a Stored record
	// still has the term and the last index from before its own write.
	Term, CommitIndex, LastIndex uint64
	Role                         raft.RaftState

	Type   Type
	RPC    RPC   // Sent, Response, Received
	Stored Write // Stored

	// Peer is the node ID of the other end of a request, of the candidate of a vote, of the sender of
	// an installed snapshot, or of the target of a control action.
	Peer   string
	Leader string // Received, Role: node ID of the leader that this node knows

	// In a request, LogIndex and LogTerm identify the entry that precedes the new entries, the
	// candidate's last entry, or the snapshot's last entry. In a write to the log, they identify the
	// first entry, and in a stored snapshot the last entry.
	LogIndex, LogTerm uint64
	Entries           uint32 // number of entries in a request or a write

	Transfer bool // the vote request is part of a leadership transfer or a fast failover
	Success  bool // Response, Control
	Error    bool // Response: the call failed

	RequestTerm  uint64        // Sent, Response, Received
	Request      uint64        // Response: Seq of the Sent record
	ResponseTerm uint64        // Response
	LastTerm     uint64        // Received: term of this node's entry at LastIndex
	LeaderCommit uint64        // AppendEntries
	ComparedTerm uint64        // Received AppendEntries: term of this node's entry at LogIndex, if it has one
	StoredTerm   uint64        // Stored: the new term, or the term of the vote
	Kind         string        // Stored: kind of the appended entries
	Action       string        // Control
	Began        time.Duration // Control: when the action began, on the clock of At
}

// isRare reports whether the record belongs in the small ring, where the steady flow of heartbeats
// and entries cannot overwrite it.
func (r *Record) isRare() bool {
	switch r.RPC {
	case PreVote, RequestVote, TimeoutNow:
		return true
	case InstallSnapshot: // The leader repeats a failed request for as long as the follower is down.
		return r.Type != Sent && !r.Error
	case AppendEntries:
		return r.isRejected()
	}
	return r.Type == Role || r.Type == Control || r.Type == Stored && r.Stored != WriteAppend
}

// isRejected reports whether an AppendEntries request has been rejected, or is about to be.
func (r *Record) isRejected() bool {
	if r.Type == Received {
		return r.RequestTerm < r.Term || r.LogIndex > r.LastIndex || r.ComparedTerm != 0 && r.ComparedTerm != r.LogTerm
	}
	return r.Type == Response && !r.Success && !r.Error
}

// Type says what a record describes.
type Type uint8

// The types of records.
const (
	Sent     Type = iota + 1 // this node is about to send a request
	Response                 // the call of a Sent record has returned
	Received                 // a request has arrived
	Role                     // the role or the known leader has changed
	Stored                   // a write to the disk has succeeded
	Control                  // this node has acted on the process of a node
)

func (t Type) String() string {
	return [...]string{"", "sent", "response", "received", "role", "stored", "control"}[t]
}

// RPC is the type of a Raft request.
type RPC uint8

// The types of requests.
const (
	Heartbeat RPC = iota + 1
	AppendEntries
	PreVote
	RequestVote
	InstallSnapshot
	TimeoutNow
)

func (r RPC) String() string {
	return [...]string{"", "heartbeat", "append_entries", "pre_vote", "request_vote", "install_snapshot", "timeout_now"}[r]
}

// Write is the type of a write to the disk.
type Write uint8

// The types of writes.
const (
	WriteTerm Write = iota + 1
	WriteVote
	WriteAppend
	WriteDelete
	WriteSnapshot
)

func (w Write) String() string {
	return [...]string{"", "term", "vote", "append", "delete", "snapshot"}[w]
}
