package health

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
	"leasehold/cluster/internal/replica"
	"leasehold/fsm"
	"leasehold/transport"
)

// Nodes that have applied the same entries have the same state, unless a bug or faulty hardware has
// made them diverge. To detect that, every response to a probe carries marks. A mark is a state
// hash together with its log index (fsm.Machine.Marks). A node compares each mark with its own hash
// at that index:
//
//   - If this node has not applied that entry yet, it keeps the mark and compares it later.
//   - If this node knows its hash at that index, it compares the two hashes. Only the comparison
//     at the highest index counts.
//   - If this node no longer knows that hash, it drops the mark. Every response therefore also
//     has the mark of a checkpoint, an entry whose hash all nodes keep much longer.
//
// A node stops if its state differs from the state of a majority of the voters. Without such a
// majority it is impossible to tell which node is wrong, so the difference is only logged and
// counted. A peer does not count toward the majority if it no longer responds. If a majority has a
// wrong state, the correct node stops.
//
// The nodes compare their hashes five times per second. A node updates its hash only when an entry changes
// the state, so memory that is corrupted later goes unnoticed until it affects the result of another entry.

const (
	// maxWaitingMarks bounds the marks of one peer that are ahead of this node.
	maxWaitingMarks = 256
	// divergedLinger is how long a diverged node keeps responding to probes before it exits. This
	// gives its peers time to see the difference and report it in their metrics.
	divergedLinger = 3 * replica.ProbeInterval
)

// comparison tracks whether this node's state matches the state of one peer.
type comparison struct {
	waiting []transport.Mark // marks that were received but not compared yet
	index   uint64           // highest index at which the states were compared
	differs bool             // whether the states differed at index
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

// divergence compares this node's state with the states of its peers.
type divergence struct {
	node        *node
	comparisons map[raft.ServerID]*comparison // used by the watchdog's goroutine only
	differing   atomic.Int64                  // members whose latest comparison found a difference
}

// marks returns the marks for this node's hello.
func (d *divergence) marks() []transport.Mark {
	marks := make([]transport.Mark, 0, 2)
	for _, mark := range d.node.cfg.Machine.Marks() {
		if mark.Index != 0 {
			marks = append(marks, transport.Mark(mark))
		}
	}
	return marks
}

// check compares the latest marks of all peers. It reports whether this node has to stop, and at
// which index its state differs.
func (d *divergence) check(members []raft.Server) (index uint64, diverged bool) {
	n := d.node
	applied := n.cfg.Applied().Index
	current := make(map[raft.ServerID]*comparison, len(members))
	var differing int64
	var against []string
	for _, s := range members {
		id := replica.NodeID(s.ID)
		if id == n.ID {
			continue
		}
		c := d.comparisons[s.ID]
		if c == nil {
			c = new(comparison)
		}
		current[s.ID] = c
		contact, differed := n.cfg.Contact(id), c.differs
		c.update(contact.Hello.Marks, n.cfg.Machine, applied)
		if !c.differs {
			continue
		}
		differing++
		if !differed {
			n.Log.Error("the state of a peer differs from the state of this node", "node", id, "index", c.index)
		}
		if s.Suffrage == raft.Voter && contact.IsReachable() {
			against, index = append(against, id), max(index, c.index)
		}
	}
	d.comparisons = current
	d.differing.Store(differing)
	if len(against) < replica.MajorityOf(members) {
		return 0, false
	}
	n.Log.Error("this node has diverged and stops", "differs_from", strings.Join(against, ","), "index", index)
	return index, true
}

// stop stops the node permanently. After a restart it could be elected, and serve its wrong state
// until the next comparison, so the divergence is recorded in its data directory.
func (d *divergence) stop(ctx context.Context, index uint64) {
	n := d.node
	err := n.cfg.DivergedError(n.ID, index)
	n.withdrawal.begin(err)
	linger := time.NewTimer(divergedLinger)
	defer linger.Stop()
	if failed := n.UpdateIdentity(func(id *disk.Identity) { id.DivergedAt = index }); failed != nil {
		n.Log.Error("failed to record the divergence; do not restart this node with its data directory", "error", failed)
	}
	select {
	case <-linger.C:
	case <-ctx.Done():
	}
	n.Fail(err)
}
