// Package replica is the lowest layer of a node: its instance of Raft, its stores, its transport, its
// identity, and the error that has stopped it. Package cluster starts and stops these parts, and
// packages membership and health make their decisions from them.
//
// Start reading at [Replica]. members.go explains how a member is named in Raft's configuration, and
// contact.go defines what a node knows about its peers.
package replica

import (
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
	"leasehold/cluster/internal/raftfix"
	"leasehold/transport"
)

// Replica is one node's share of the replicated log. Its methods are safe for concurrent use. Package
// cluster sets each exported field once, while it opens the node.
type Replica struct {
	ID, Address string // as configured
	Log         hclog.Logger
	Stores      *disk.Guarded
	Transport   *transport.Transport
	Shim        *raftfix.Shim // wraps Raft's network and disk, to work around problems of the library
	Raft        *raft.Raft    // must not be read until Started reports true

	ready     chan struct{} // closed when Raft has started
	identity  identityStore
	committed committedConfig

	failOnce sync.Once
	failure  error         // set before failed is closed
	failed   chan struct{} // closed when the node cannot continue

	mu      sync.Mutex // guards the field below
	waiting string     // why Raft has not started yet
}

// New returns a replica whose Raft has not started yet. saved is the identity on its disk.
func New(id, address string, log hclog.Logger, saved disk.Identity) *Replica {
	return &Replica{
		ID: id, Address: address, Log: log,
		ready: make(chan struct{}), failed: make(chan struct{}), waiting: "this node is starting",
		identity: identityStore{current: saved, saving: make(chan struct{}, 1), wake: make(chan struct{}, 1)},
	}
}

// SetStarted publishes the instance of Raft that has just started.
func (r *Replica) SetStarted(started *raft.Raft) {
	r.Raft = started
	r.SetWaiting("")
	close(r.ready)
}

// Failed returns a channel that is closed when the node cannot continue.
func (r *Replica) Failed() <-chan struct{} { return r.failed }

// Err returns the error that stopped the node, or nil if the node has not failed.
func (r *Replica) Err() error {
	select {
	case <-r.failed:
		return r.failure
	default:
		return nil
	}
}

// Fail records that the node cannot continue, and closes the channel of [Replica.Failed]. Only the
// first call has an effect.
func (r *Replica) Fail(err error) {
	r.failOnce.Do(func() {
		r.failure = err
		close(r.failed)
	})
}

// Started reports whether Raft has started.
func (r *Replica) Started() bool {
	select {
	case <-r.ready:
		return true
	default:
		return false
	}
}

// SetWaiting records why Raft has not started yet, and logs the reason if it is new.
func (r *Replica) SetWaiting(why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if why != r.waiting && why != "" {
		r.Log.Info(why)
	}
	r.waiting = why
}

// WaitingFor returns why Raft has not started yet, or "" if it has started.
func (r *Replica) WaitingFor() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waiting
}

// Servers returns the latest configuration in this node's log, which may be uncommitted.
func (r *Replica) Servers() []raft.Server {
	if !r.Started() {
		return nil
	}
	future := r.Raft.GetConfiguration()
	if future.Error() != nil {
		return nil
	}
	return future.Configuration().Servers
}

// KnownLeader returns the leader that this node knows, or the zero Peer. A candidate knows no
// leader. (During a leadership transfer, the Raft library may still report the previous leader.)
func (r *Replica) KnownLeader() Peer {
	if !r.Started() || r.Raft.State() == raft.Candidate {
		return Peer{}
	}
	address, id := r.Raft.LeaderWithID()
	return PeerOf(id, address)
}

// SnapshotIndex returns the last index that the newest snapshot covers, or 0 if there is none.
func (r *Replica) SnapshotIndex() uint64 {
	snapshots, err := r.Stores.Snapshots.List()
	if err != nil || len(snapshots) == 0 {
		return 0
	}
	return snapshots[0].Index
}

// committedConfig is the latest configuration (set of members) that this node knows to be
// committed, with its log index. The Raft library does not expose this information.
type committedConfig struct {
	mu      sync.Mutex // guards the fields below
	servers []raft.Server
	index   uint64
}

// SetCommitted records that the configuration at index is committed.
func (r *Replica) SetCommitted(servers []raft.Server, index uint64) {
	c := &r.committed
	c.mu.Lock()
	defer c.mu.Unlock()
	if index > c.index {
		c.servers, c.index = servers, index
	}
}

// Committed returns the latest configuration that is known to be committed, and its log index.
func (r *Replica) Committed() ([]raft.Server, uint64) {
	c := &r.committed
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.servers, c.index
}
