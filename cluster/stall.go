package cluster

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
)

// In Raft, a node remains the leader as long as its heartbeats are acknowledged, even if it serves no
// write. A leader withdraws in two such cases (watchdog.go):
//
//   - It has stalled: it makes no progress at all. For example, its network may drop large packets.
//   - Its disk is so slow that writes exceed the response timeout.
//
// An election helps only if the next leader can do better. Otherwise the election would merely abort
// the work in progress, and could do so forever. So a majority of the voters, without this node, must
// be connected and must not have the same problem.

const (
	// stallLimit is how long a leader may go without progress. It is longer than the slowest write of
	// a working disk.
	stallLimit = disk.WriteTimeout + 2*time.Second
	// slowWrite is the duration of a write to the log at which requests begin to time out, because a
	// request waits for the previous batch as well as its own.
	slowWrite = responseTimeout / 2
	// overrunLimit is by how much time, in total, consecutive slow writes may exceed slowWrite. The
	// first slow write does not count, because a working disk also pauses now and then.
	overrunLimit = time.Second
)

var (
	errStalled  = fmt.Errorf("this node could not commit an entry for %v while it was the leader", stallLimit)
	errSlowDisk = fmt.Errorf("the disk of this node keeps taking more than %v for a write, and the other voters are faster", slowWrite)
)

// stallDetector detects that this node is the leader but serves no writes. Only the watchdog's
// goroutine uses it.
type stallDetector struct {
	node *Node

	latest   commitProgress
	stuckFor time.Duration // time without progress while there was something to commit
	overrun  time.Duration // see overrunLimit

	cause          error         // why the node has withdrawn, or nil
	withdrawalLeft time.Duration // time until the node may be the leader again
}

// check is called on every tick of the watchdog. It returns an error from the moment that it detects
// a problem until the other voters have had time to elect a new leader, or can no longer do so.
func (d *stallDetector) check(members []raft.Server, reports reachReports) error {
	n := d.node
	switch l := n.leading.Load(); {
	case d.cause != nil:
		if d.withdrawalLeft -= probeInterval; d.withdrawalLeft < 0 || !reports.canReplace(n.cfg.ID, true, nil) {
			*d = stallDetector{node: n}
		}
	case l == nil:
		*d = stallDetector{node: n}
	default:
		d.cause = cmp.Or(d.checkProgress(l, members, reports), d.checkDisk(members, reports))
		d.withdrawalLeft = 2 * n.cfg.FailoverBound()
	}
	return d.cause
}

// idsWhere returns the node IDs of the members that meet a condition.
func idsWhere(members []raft.Server, condition func(raft.ServerID) bool) (ids []string) {
	for _, s := range members {
		if condition(s.ID) {
			ids = append(ids, peerOf(s.ID, s.Address).ID)
		}
	}
	return ids
}

// commitProgress changes whenever a leader moves closer to committing and applying its entries.
type commitProgress struct {
	term, last, committed, applied uint64
	confirmed                      uint64 // sum of the indexes that the members have confirmed
}

func (d *stallDetector) checkProgress(l *leadership, members []raft.Server, reports reachReports) error {
	n := d.node
	now := commitProgress{term: l.term, last: n.raft.LastIndex(), committed: n.raft.CommitIndex(), applied: n.Applied().Index}
	for _, s := range members {
		index, _ := n.shim.Confirmed(s.ID)
		now.confirmed += index
	}
	d.stuckFor += probeInterval
	if now != d.latest || now.committed == now.last && l.isServing() {
		d.latest, d.stuckFor = now, 0
	}
	// A voter that is catching up on a slow link shows no progress during a request, and the next leader
	// would have to send the same data again.
	isCatchingUp := func(id raft.ServerID) bool {
		index, _ := n.shim.Confirmed(id)
		return index < max(now.committed, 1) && n.shim.SendsLargeRequest(id)
	}
	if d.stuckFor >= stallLimit && reports.canReplace(n.cfg.ID, true, idsWhere(members, isCatchingUp)) {
		return errStalled
	}
	return nil
}

func (d *stallDetector) checkDisk(members []raft.Server, reports reachReports) error {
	n := d.node
	latest, writingFor := n.logWrites.get()
	if latest.took < slowWrite {
		d.overrun = 0
	}
	if min(latest.took, writingFor) < slowWrite {
		return nil
	}
	// A successor must have stored the latest write twice as fast, and without being slow itself.
	deadline := latest.ended.Add(min(latest.took/2, slowWrite))
	isSlow := func(id raft.ServerID) bool { return !n.shim.ConfirmedBy(id, latest.index, deadline) }
	if reports.canReplace(n.cfg.ID, true, idsWhere(members, isSlow)) {
		d.overrun += probeInterval
	}
	if d.overrun >= overrunLimit {
		return errSlowDisk
	}
	return nil
}

// logWrite is a completed write to the log.
type logWrite struct {
	index uint64 // of the last entry
	took  time.Duration
	ended time.Time
}

// timedLog is a log that measures its writes. Only Raft's main goroutine writes to it.
type timedLog struct {
	raft.LogStore

	mu     sync.Mutex // guards the fields below
	began  time.Time  // zero unless a write is in progress
	latest logWrite
}

func (l *timedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

func (l *timedLog) StoreLogs(entries []*raft.Log) error {
	l.mu.Lock()
	l.began = time.Now()
	l.mu.Unlock()
	err := l.LogStore.StoreLogs(entries)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latest = logWrite{entries[len(entries)-1].Index, time.Since(l.began), time.Now()}
	l.began = time.Time{}
	return err
}

// get returns the latest completed write, and the duration so far of the write in progress.
func (l *timedLog) get() (latest logWrite, writingFor time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.began.IsZero() {
		writingFor = time.Since(l.began)
	}
	return l.latest, writingFor
}
