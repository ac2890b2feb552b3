package cluster

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
)

// Raft keeps a leader as long as its heartbeats are acknowledged, even if it commits nothing: a
// network may drop only large packets, or the library may refuse all entries. Such a leader has
// stalled. A slow leader has not, so every sign of progress restarts the count.

// stallLimit is how long a leader may make no progress. It exceeds the longest write of a working disk.
const stallLimit = disk.WriteTimeout + 2*time.Second

var errStalled = fmt.Errorf("this node could not commit an entry for %v while it was the leader", stallLimit)

// commitProgress changes whenever a leader moves closer to committing and applying its entries.
type commitProgress struct {
	term, last, committed, applied uint64
	confirmed                      uint64 // the sum over all members
	snapshotBytes                  uint64
}

// stallDetector finds out whether this node leads without being able to commit. It belongs to the
// watchdog's goroutine.
type stallDetector struct {
	node     *Node
	latest   commitProgress
	stuckFor time.Duration // since latest last changed, while there was something to commit
	restLeft time.Duration // until the node may lead again
}

// check is called on every tick of the watchdog. It returns an error from the moment of a stall
// until the other voters have had the time to elect one of themselves.
func (d *stallDetector) check(members []raft.Server) error {
	if d.restLeft > 0 {
		d.restLeft -= askInterval
		return errStalled
	}
	now, waiting := d.measure(members)
	if !waiting || now != d.latest {
		d.latest, d.stuckFor = now, 0
		return nil
	}
	if d.stuckFor += askInterval; d.stuckFor < stallLimit {
		return nil
	}
	d.stuckFor, d.restLeft = 0, 2*d.node.cfg.FailoverBound()
	return errStalled
}

// measure returns the progress of this node, and whether it is a leader that waits for a commit.
// The only voter never counts as waiting, since no other node could replace it.
func (d *stallDetector) measure(members []raft.Server) (p commitProgress, waiting bool) {
	n := d.node
	l := n.leading.Load()
	if l == nil || majorityOf(members) == 1 {
		return p, false
	}
	p = commitProgress{
		term: l.term, last: n.raft.LastIndex(), committed: n.raft.CommitIndex(), applied: n.Applied().Index,
		snapshotBytes: n.shim.SnapshotBytesSent(),
	}
	for _, s := range members {
		index, _ := n.shim.Confirmed(s.ID)
		p.confirmed += index
	}
	return p, p.committed < p.last || !l.isServing()
}
