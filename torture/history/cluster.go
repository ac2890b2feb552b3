package history

import (
	"fmt"
	"strconv"
	"time"

	"leasehold/fsm"
	"leasehold/lease"
)

// Entry is a committed log entry, as read from one node.
type Entry struct {
	Node    string // the node from which the entry was read
	Index   uint64
	Term    uint64
	At      int64         // wall-clock time in milliseconds, which is part of the replicated state
	Kind    string        // "acquire", …; or "noop" or "configuration" for Raft's own entries
	Command lease.Command // nil for Raft's own entries
}

// entryJSON is the stored form of an [Entry]. It keeps the command in the encoding of the log, so
// that the replay uses the same bytes. Kind makes the line readable for humans.
type entryJSON struct {
	Node    string `json:"node,omitempty"`
	Index   uint64 `json:"index"`
	Term    uint64 `json:"term"`
	At      int64  `json:"at"`
	Kind    string `json:"kind"`
	Command []byte `json:"command,omitempty"`
}

func (e Entry) toJSON() *entryJSON {
	j := &entryJSON{Node: e.Node, Index: e.Index, Term: e.Term, At: e.At, Kind: e.Kind}
	if e.Command != nil {
		j.Command = fsm.EncodeCommand(e.Command)
	}
	return j
}

func (j *entryJSON) entry() (Entry, error) {
	e := Entry{Node: j.Node, Index: j.Index, Term: j.Term, At: j.At, Kind: j.Kind}
	if j.Command == nil {
		return e, nil
	}
	var err error
	if e.Command, err = fsm.DecodeCommand(j.Command); err != nil {
		return e, fmt.Errorf("entry %d: %w", j.Index, err)
	}
	return e, nil
}

// Start is the snapshot from which the log is replayed if compaction has removed the oldest
// entries. Snapshot holds the bytes of a snapshot file.
type Start struct {
	Index    uint64 `json:"index"` // index of the last entry that the snapshot includes
	Node     string `json:"node,omitempty"`
	Snapshot []byte `json:"snapshot"`
}

// Hash is a state hash, written as 16 hex digits.
type Hash uint64

// String formats the hash as /v1/status does.
func (h Hash) String() string { return fmt.Sprintf("%016x", uint64(h)) }

// MarshalText implements encoding.TextMarshaler.
func (h Hash) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hash) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 16, 64)
	*h = Hash(n)
	return err
}

// Mark is the hash of a node's state at an index.
type Mark struct {
	Index uint64 `json:"index"`
	Hash  Hash   `json:"hash"`
}

// Sample is the status that a node reported at one time.
type Sample struct {
	At      time.Duration `json:"at_ns"`
	Node    string        `json:"node"`
	Term    uint64        `json:"term,omitempty"`
	Role    string        `json:"role,omitempty"` // "leader", "follower", …
	Applied uint64        `json:"applied,omitempty"`
	// Marks holds the state hashes that the node still remembers, including the hash at Applied.
	// More marks make it more likely that two nodes can be compared at the same index.
	Marks []Mark `json:"marks,omitempty"`
	// Snapshot is the index of the node's latest snapshot.
	Snapshot uint64 `json:"snapshot,omitempty"`
	// Installed is the number of snapshots that the node has received from a leader since it
	// started.
	Installed uint64 `json:"installed,omitempty"`
	// Dropped is the number of messages that faults on the node's links have held back or dropped.
	Dropped uint64 `json:"dropped,omitempty"`
}

// Leadership records that a node was observed sending AppendEntries as the leader of a term.
type Leadership struct {
	At   time.Duration `json:"at_ns"`
	Node string        `json:"node"`
	Term uint64        `json:"term"`
}

// Arrival records that a renewal reached the leader. It comes from instrumentation in the leader.
type Arrival struct {
	At    time.Duration `json:"at_ns"`
	Node  string        `json:"node"`
	Term  uint64        `json:"term"`
	Name  string        `json:"name"`
	Token uint64        `json:"token"`
	// Left is the remaining TTL on the leader's lease clock. It is zero or negative if the renewal
	// arrived too late.
	Left time.Duration `json:"left_ns"`
	// Index is the index of the renewal's entry, or 0 if the renewal did not enter the log.
	Index uint64 `json:"index,omitempty"`
}

// Fault records a fault of the cluster or of a client, with its start and end.
type Fault struct {
	From  time.Duration `json:"from_ns"`
	To    time.Duration `json:"to_ns"` // when the fault was healed, for example by restarting the process
	Kind  string        `json:"kind"`  // "cut", "pause", "kill", …
	Nodes []string      `json:"nodes,omitempty"`
	Peers []string      `json:"peers,omitempty"`
	// Client is the client that was paused. It is empty for a fault of the cluster.
	Client string `json:"client,omitempty"`
	// NoQuorum is true if no majority of the nodes can communicate during the fault.
	NoQuorum bool `json:"no_quorum,omitempty"`
	// Detail is the fault in the notation of the schedule, or the error that a node reported.
	Detail string `json:"detail,omitempty"`
}

// End records that the run finished.
type End struct {
	At time.Duration `json:"at_ns"`
	// LogComplete is true if, after the last operation, the log was read up to its end from a
	// cluster that had a leader. Otherwise, a response whose entry is missing from the log cannot
	// be checked.
	LogComplete bool `json:"log_complete"`
}

// Run identifies the run.
type Run struct {
	Title   string `json:"title,omitempty"`
	Seed    uint64 `json:"seed"`
	Version string `json:"version,omitempty"`
	Command string `json:"command,omitempty"` // the command that repeats the run
}
