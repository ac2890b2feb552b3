package health

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
	"leasehold/cluster/internal/replica"
)

// In Raft, a node remains the leader as long as its heartbeats are acknowledged, even if it serves no
// write. A leader withdraws in two such cases (watchdog.go):
//
//   - It has stalled: it cannot commit its entries. For example, its network may drop large packets.
//   - It is so slow that writes exceed the response timeout, usually because of its disk.
//
// An election helps only if the next leader can do better. Otherwise the election would merely abort
// the work in progress, and could do so forever. So another voter must be able to win, and the other
// voters must look healthier than the leader. That impression can be wrong. For example, if all disks
// pause together, only the leader seems slow, because it writes first. So a node that has given way
// recently is more patient the next time.

const (
	// stallLimit is how long a leader may go without progress. It is longer than the slowest write of
	// a working disk.
	stallLimit = disk.WriteTimeout + 2*time.Second
	// slowWork is the time to store and apply a batch from which a timeout is blamed on the leader. It is
	// lower than replica.SlowCommit, because a request also waits for followers, and sometimes for three
	// batches.
	slowWork = replica.ResponseTimeout / 4
	// A leader is too slow after lateLimit late batches, each at most lateDistance batches after the
	// previous one. A working disk also pauses now and then.
	lateLimit, lateDistance = 3, 4
	// For patientFor after a withdrawal, the node tolerates patientLateLimit late batches, and waits for
	// every voter that is catching up.
	patientFor       = 10 * time.Minute
	patientLateLimit = 20
)

var (
	errStalled = fmt.Errorf("this node could not commit an entry for %v while it was the leader", stallLimit)
	errTooSlow = errors.New("writes keep timing out on this node, although the other voters store them quickly; check its disk")
)

// stallDetector detects that this node is the leader but serves no writes. Only the watchdog's
// goroutine uses it.
type stallDetector struct {
	node         *node
	patientUntil time.Time // outlasts the leadership; see patientFor

	latest    commitProgress
	confirmed map[raft.ServerID]uint64 // highest index that each voter has confirmed in latest.term
	stuckFor  time.Duration            // time without progress while there was something to commit
	lastLate  int                      // number of the latest batch that lateCount includes
	lateCount int

	cause          error         // why the node has withdrawn, or nil
	successors     []string      // the voters that had the whole log then
	withdrawalLeft time.Duration // time until the node may be the leader again
}

// check is called on every tick of the watchdog. It returns an error from the moment that it detects
// a problem until the other voters have had time to elect a new leader, or can no longer do so.
func (d *stallDetector) check(members []raft.Server, reports reachReports) error {
	n := d.node
	switch l := n.cfg.Leadership(); {
	case d.cause != nil:
		if d.withdrawalLeft -= replica.ProbeInterval; d.withdrawalLeft < 0 || !d.hasSuccessor(reports) {
			*d = stallDetector{node: n, patientUntil: time.Now().Add(patientFor)}
		}
	case l == nil:
		*d = stallDetector{node: n, patientUntil: d.patientUntil}
	default:
		d.cause = cmp.Or(d.checkProgress(l, members, reports), d.checkSpeed(members, reports))
		d.withdrawalLeft = 2 * n.cfg.FailoverBound
	}
	return d.cause
}

func (d *stallDetector) isPatient() bool { return time.Now().Before(d.patientUntil) }

// hasSuccessor reports whether another voter can be elected. A voter that has the whole log can count
// on the vote of this node too.
func (d *stallDetector) hasSuccessor(reports reachReports) bool {
	return reports.canReplace(d.node.ID, true, nil) || slices.ContainsFunc(d.successors, func(next string) bool {
		return reports.isMajority(func(id string) bool { return reports.reaches(next, id) })
	})
}

// commitProgress changes whenever a leader appends, stores, commits or applies an entry.
type commitProgress struct{ term, last, stored, committed, applied uint64 }

func (d *stallDetector) checkProgress(l *Leadership, members []raft.Server, reports reachReports) error {
	n := d.node
	now := commitProgress{
		term: l.Term, last: n.Raft.LastIndex(), stored: n.Shim.StoredIndex(),
		committed: n.Raft.CommitIndex(), applied: n.cfg.Applied().Index,
	}
	d.stuckFor, d.successors = d.stuckFor+replica.ProbeInterval, nil
	isBehind := func(s raft.Server) bool {
		index, _ := n.Shim.Confirmed(s.ID)
		return index < now.committed || !l.IsServing() || !n.cfg.Responds(replica.NodeID(s.ID))
	}
	voters := replica.VotersOf(members)
	current := slices.DeleteFunc(slices.Clone(voters), isBehind) // This node has no confirmations, so it is missing.
	// If no majority is up to date, any leader has to wait for the voters that are catching up, and an
	// election would restart their requests. Even a request that is still arriving then counts as progress.
	if 1+len(current) < replica.MajorityOf(members) || d.isPatient() {
		for _, s := range replica.Without(voters, current) {
			since := time.Since(n.Shim.LastProgress(s.ID))
			if d.stuckFor = min(d.stuckFor, since); since < stallLimit && d.isPatient() {
				d.patientUntil = time.Now().Add(patientFor) // The patience must outlast the request.
			}
		}
		current = voters
	}
	if now.term != d.latest.term {
		d.confirmed = make(map[raft.ServerID]uint64)
	}
	for _, s := range current {
		index, _ := n.Shim.Confirmed(s.ID)
		if index > d.confirmed[s.ID] {
			d.confirmed[s.ID], d.stuckFor = index, 0
		}
		if index >= now.last {
			d.successors = append(d.successors, replica.NodeID(s.ID))
		}
	}
	if now != d.latest || now.committed == now.last && l.IsServing() {
		d.latest, d.stuckFor = now, 0
	}
	if d.stuckFor >= stallLimit && d.hasSuccessor(reports) {
		return errStalled
	}
	return nil
}

func (d *stallDetector) checkSpeed(members []raft.Server, reports reachReports) error {
	n := d.node
	batch := n.cfg.LateBatches.latest.Load()
	if batch == nil || batch.number == d.lastLate {
		return nil
	}
	// A voter reports the time of one flush, but the leader may have needed several flushes for the batch.
	// A voter is slow from half of the leader's flush time, or from two thirds if there were two flushes.
	slowFrom := min(batch.work/time.Duration(1+max(batch.flushes, 1)), replica.SlowCommit)
	var slow []string
	for _, s := range members {
		// Each voter reports its own speed, so that a bad link of the leader does not make it look slow.
		id := replica.NodeID(s.ID)
		c := n.cfg.Contact(id)
		if c.IsReachable() && c.WorkTime() >= slowFrom {
			slow = append(slow, id)
		}
	}
	if !reports.canReplace(n.ID, true, slow) {
		return nil
	}
	if batch.number-d.lastLate > lateDistance {
		d.lateCount = 0
	}
	d.lastLate, d.lateCount = batch.number, d.lateCount+1
	if d.lateCount >= patientLateLimit || d.lateCount >= lateLimit && !d.isPatient() {
		return errTooSlow
	}
	return nil
}

// lateBatch is a batch that has made a request exceed the response timeout, because the leader
// was slow to commit it.
type lateBatch struct {
	number  int           // counts all batches of this node
	work    time.Duration // how long the leader took to store and apply the batch
	flushes int           // number of writes that stored the batch
}

// LateBatches passes the latest late batch from the proposer to the watchdog.
type LateBatches struct {
	count  int // number of batches; the proposer commits one batch at a time
	latest atomic.Pointer[lateBatch]
}

// Note is called when a batch has ended. Its first proposal was queued at the given time, and work is
// how long this node took to store the batch, in that many flushes, and to apply it.
func (b *LateBatches) Note(queued time.Time, work time.Duration, flushes int) {
	b.count++
	if work >= slowWork && time.Since(queued) >= replica.ResponseTimeout {
		b.latest.Store(&lateBatch{b.count, work, flushes})
		return
	}
	// The watchdog counts a late batch only once a successor exists, which may be long after the
	// disk has recovered.
	if late := b.latest.Load(); late != nil && b.count-late.number >= lateDistance {
		b.latest.Store(nil)
	}
}
