package trace

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// largeRing covers about a minute on the idle leader of five nodes.
	largeRing = 16384
	// smallRing holds the records of elections, log repairs and snapshots; see Record.isRare.
	smallRing = 1024
	// readStep is how many records Read copies before it releases the lock.
	readStep = 256
)

// Config connects a [Recorder] to its node. Its functions must not block or allocate.
type Config struct {
	Self   string                     // ID of this node
	NodeID func(raft.ServerID) string // returns the node ID of a member
	Kind   func(*raft.Log) string     // returns the kind of a log entry

	// StoredIndex returns the last index on the node's disk, which is what the records report. Raft's
	// own last index includes the entries that a leader is still flushing.
	StoredIndex func() uint64
}

// Recorder keeps the trace of one node. Its methods are safe for concurrent use.
//
// Records come from Raft's main goroutine, from its replication goroutines, and from the goroutines
// that receive requests. Each takes mu, reads the clock and Raft's state, and copies its record into
// a ring. So time and term never decrease from one record to the next. Reading Raft's state takes
// only locks that Raft never holds while it calls a store, a transport or an observer, so mu cannot
// be part of a deadlock.
//
// Raft changes its role first and calls its observers afterwards, and another goroutine may add a
// record in between. So every record is preceded by a Role record if the role or the leader differs
// from the last Role record. The observer merely triggers that check.
//
// Until Started is called, the node counts as a follower in term 0.
type Recorder struct {
	cfg     Config
	bootID  string
	began   time.Time
	raft    atomic.Pointer[raft.Raft] // nil until Started
	log     raft.LogStore             // set before Started
	senders senders

	mu           sync.Mutex // guards the fields below
	seq          uint64     // Seq of the latest record
	large, small ring
	role         raft.RaftState // as in the latest Role record
	leader       string         // as in the latest Role record
	last         lastEntry
}

// New returns an empty recorder. It allocates both rings.
func New(cfg Config) *Recorder {
	return &Recorder{
		cfg: cfg, bootID: fmt.Sprintf("%016x", rand.Uint64()), began: time.Now(),
		large: ring{slots: make([]Record, largeRing)},
		small: ring{slots: make([]Record, smallRing)},
	}
}

// Started begins to observe a Raft instance, whose last entry has the given term and index.
func (t *Recorder) Started(r *raft.Raft, lastTerm, lastIndex uint64) {
	t.mu.Lock()
	t.last.current = position{lastIndex, lastTerm}
	t.raft.Store(r)
	t.recordRoleLocked(t.stateLocked())
	t.mu.Unlock()

	// Raft calls an observer's filter synchronously, whereas a channel would delay the record.
	r.RegisterObserver(raft.NewObserver(nil, false, func(*raft.Observation) bool {
		t.checkRole()
		return false
	}))
	t.checkRole() // The role may have changed before the observer was registered.
}

// Control records that this node has applied an action, such as "kill", to the process of a node.
// The action began at the given time and has just ended.
func (t *Recorder) Control(action, node string, began time.Time, success bool) {
	t.add(&Record{Type: Control, Action: action, Peer: node, Began: began.Sub(t.began), Success: success})
}

// add completes a record with its Seq, the time and the node's state, and copies it into a ring.
func (t *Recorder) add(record *Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.stateLocked()
	t.checkRoleLocked(now)
	if record.Type == Received {
		record.Leader, record.LastTerm = now.leader, now.last.term
		if record.RPC == AppendEntries && record.LogIndex == now.last.index {
			record.ComparedTerm = now.last.term
		}
	}
	t.addLocked(record, now)
	t.last.expect(record)
}

func (t *Recorder) addLocked(record *Record, now state) {
	t.seq++
	record.Seq, record.At = t.seq, time.Since(t.began)
	record.Term, record.Role, record.CommitIndex, record.LastIndex = now.term, now.role, now.commitIndex, now.last.index
	if record.isRare() {
		t.small.add(record)
	} else {
		t.large.add(record)
	}
}

func (t *Recorder) checkRole() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.checkRoleLocked(t.stateLocked())
}

func (t *Recorder) checkRoleLocked(now state) {
	if t.seq == 0 || now.role != t.role || now.leader != t.leader {
		t.recordRoleLocked(now)
	}
}

func (t *Recorder) recordRoleLocked(now state) {
	t.role, t.leader = now.role, now.leader
	t.addLocked(&Record{Type: Role, Leader: now.leader}, now)
}

// state is what Raft has in memory.
type state struct {
	role              raft.RaftState
	leader            string
	term, commitIndex uint64
	last              position
}

func (t *Recorder) stateLocked() state {
	r := t.raft.Load()
	if r == nil {
		return state{role: raft.Follower}
	}
	s := state{role: r.State(), term: r.CurrentTerm(), commitIndex: r.CommitIndex(), last: t.last.at(t.cfg.StoredIndex())}
	// The library sets the leader separately from the role: a leader briefly knows no leader, and a
	// candidate may still name the previous one.
	switch s.role {
	case raft.Leader:
		s.leader = t.cfg.Self
	case raft.Follower:
		_, id := r.LeaderWithID()
		s.leader = t.cfg.NodeID(id)
	}
	return s
}

// position identifies a log entry.
type position struct{ index, term uint64 }

// lastEntry tracks the term of Raft's last entry, which the library cannot report without
// allocating. The last entry changes only after an append or a snapshot, and both are recorded
// before Raft adopts them.
type lastEntry struct {
	current  position
	appended position // end of the latest append
	snapshot position // end of the latest snapshot that has arrived, which Raft may refuse
}

// expect notes the entry that may become the last entry because of a record.
func (l *lastEntry) expect(r *Record) {
	switch {
	case r.Stored == WriteAppend:
		l.appended = position{r.LogIndex + uint64(r.Entries) - 1, r.LogTerm}
	case r.Type == Received && r.RPC == InstallSnapshot:
		l.snapshot = position{r.LogIndex, r.LogTerm}
	}
}

// at returns the last entry, given its index.
func (l *lastEntry) at(index uint64) position {
	switch index {
	case l.appended.index:
		l.current = l.appended
	case l.current.index:
	case l.snapshot.index:
		l.current = l.snapshot
	}
	return position{index, l.current.term}
}

// Page is a range of records.
type Page struct {
	BootID  string        // identifies the Recorder, and so changes when the node restarts
	Now     time.Duration // time of the read, on the clock of Record.At
	Records []Record      // in the order of Seq
	Dropped uint64        // number of overwritten records between the requested Seq and the last of Records
	More    bool          // the limit has cut the page short
}

// Read returns up to limit records that follow the record with the Seq after. It ignores the
// records that are added while it runs. Those may overwrite records that it has not copied yet,
// which then count as dropped, in this page or in the next.
func (t *Recorder) Read(after uint64, limit int) Page {
	t.mu.Lock()
	page, end := Page{BootID: t.bootID, Now: time.Since(t.began)}, t.seq
	t.mu.Unlock()
	if after >= end || limit < 1 {
		return page
	}
	records := make([]Record, min(end-after, uint64(limit), largeRing+smallRing))
	n, last := 0, after
	for n < len(records) {
		copied := t.copyRange(records[n:min(n+readStep, len(records))], last, end)
		if copied == 0 {
			break
		}
		n += copied
		last = records[n-1].Seq
	}
	page.Records, page.Dropped, page.More = records[:n], last-after-uint64(n), n == limit && last < end
	return page
}

// copyRange fills to with the oldest records whose Seq is in (after, end], and returns their number.
func (t *Recorder) copyRange(to []Record, after, end uint64) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	large, small := t.large.after(after), t.small.after(after)
	for i := range to {
		record := takeOlder(&large, &small)
		if record == nil || record.Seq > end {
			return i
		}
		to[i] = *record
	}
	return len(to)
}
