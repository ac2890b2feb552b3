package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
	"leasehold/transport"
)

// Nodes that have applied the same entries have the same state, unless a bug or faulty hardware
// has made them diverge. Every response to a probe therefore carries marks: state hashes with
// their indexes (fsm.Machine.Marks). A node compares each mark with its own hash at that index:
//
//	this node has not applied that entry yet   the mark waits until it has
//	it knows its hash at that index            the result replaces any result at a lower index
//	it no longer knows that hash               the mark is dropped; checkpoints are kept longer
//
// A node whose state differs from that of a majority of the voters stops. Only a comparison counts
// against it: a peer that sends no marks, as older versions do, or that no longer responds, does
// not. Without such a majority nobody can tell which node is wrong, so a difference is only
// logged and counted.

const (
	// maxWaitingMarks bounds the marks of one peer that are ahead of this node.
	maxWaitingMarks = 256
	// divergedLinger is how long a diverged node still responds to probes. Its process is about
	// to exit, so only its peers can report the difference in their metrics.
	divergedLinger = 3 * askInterval
)

// DivergedError reports that the state of a node differed from that of a majority. The node does
// not start again with the same data directory.
type DivergedError struct {
	ID    string
	Index uint64 // of an entry after which the states differed
}

func (e *DivergedError) Error() string {
	return fmt.Sprintf("the state of %s differs from that of a majority of the voters at index %d; keep its data directory for analysis, and replace the node with an empty one", e.ID, e.Index)
}

// comparison is the comparison of this node's state with that of one peer.
type comparison struct {
	waiting []transport.Mark // received, and not compared yet
	index   uint64           // highest index at which the states were compared
	differs bool             // the result at that index
}

// update adds the peer's latest marks, and compares all marks that the machine has reached.
func (c *comparison) update(marks []transport.Mark, machine *fsm.Machine, applied uint64) {
	var ahead []transport.Mark
	for _, mark := range append(c.waiting, marks...) {
		if mark.Index > applied {
			if len(ahead) < maxWaitingMarks && !slices.Contains(ahead, mark) {
				ahead = append(ahead, mark)
			}
		} else if own, known := machine.HashAt(mark.Index); known && mark.Index >= c.index {
			c.index, c.differs = mark.Index, own != mark.Hash
		}
	}
	c.waiting = ahead
}

// divergence compares this node's state with those of its peers.
type divergence struct {
	node        *Node
	comparisons map[raft.ServerID]*comparison // used by the watchdog's goroutine only
	differing   atomic.Int64                  // members whose latest comparison found a difference
}

// marks returns the marks for this node's hello.
func (d *divergence) marks() []transport.Mark {
	marks := make([]transport.Mark, 0, 2)
	for _, mark := range d.node.machine.Marks() {
		if mark.Index != 0 {
			marks = append(marks, transport.Mark(mark))
		}
	}
	return marks
}

// check compares the latest marks of all peers. It returns an error if this node has to stop.
func (d *divergence) check(members []raft.Server) *DivergedError {
	n := d.node
	applied := n.Applied().Index
	current := make(map[raft.ServerID]*comparison, len(members))
	var differing int64
	var against []string
	var index uint64
	for _, s := range members {
		id := peerOf(s.ID, s.Address).ID
		if id == n.cfg.ID {
			continue
		}
		c := d.comparisons[s.ID]
		if c == nil {
			c = new(comparison)
		}
		current[s.ID] = c
		contact, differed := n.peers.contact(id), c.differs
		c.update(contact.hello.Marks, n.machine, applied)
		if !c.differs {
			continue
		}
		differing++
		if !differed {
			n.log.Error("the state of a peer differs from the state of this node", "node", id, "index", c.index)
		}
		if s.Suffrage == raft.Voter && contact.isReachable() {
			against, index = append(against, id), max(index, c.index)
		}
	}
	d.comparisons = current
	d.differing.Store(differing)
	if len(against) < majorityOf(members) {
		return nil
	}
	n.log.Error("this node has diverged and stops", "differs_from", strings.Join(against, ","), "index", index)
	return &DivergedError{n.cfg.ID, index}
}

// stop stops the node permanently. After a restart it could be elected, and serve its wrong state
// until the next comparison, so the divergence is recorded in its data directory.
func (d *divergence) stop(err *DivergedError) {
	n := d.node
	n.withdrawal.begin(err)
	linger := time.NewTimer(divergedLinger)
	defer linger.Stop()
	if failed := n.identity.update(func(id *Identity) { id.DivergedAt = err.Index }); failed != nil {
		n.log.Error("failed to record the divergence; do not restart this node with its data directory", "error", failed)
	}
	select {
	case <-linger.C:
	case <-n.closing.Done():
	}
	n.fail(err)
}

// majorityOf returns the size of a majority of the voters among members.
func majorityOf(members []raft.Server) int {
	voters := 0
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	return voters/2 + 1
}
