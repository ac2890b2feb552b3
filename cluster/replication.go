package cluster

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// A leader may write entries to its disk while its followers write them to theirs, as long as it
// counts itself for the majority only when it is done (Raft thesis, 10.2.1). The library does one
// after the other. So the AppendEntries that it is about to make is sent early, and when it makes
// that call, it gets the response:
//
//	Raft's main goroutine    StoreLogs ──── flush ────▶ counts itself
//	                          │                          │
//	Raft's replication        │                          └ AppendEntries ─▶ counts the follower
//	                          │                                 ▲
//	follower                  └ sent early ──── flush ──────────┘
//
// To Raft this is a fast follower. It learns nothing before its own flush, so nothing is committed
// that would not be otherwise. Races:
//
//   - The leader crashes, or its write fails. Followers may have entries that it has not. It never
//     leads in that term again, so no other entries get the same index and term. Their outcome is
//     unknown, as that of every entry that was in flight.
//   - A follower lags, has failed, or has not responded to the last entries yet. Nothing is sent
//     early to it.
//   - Raft has more entries by the time of its call. The rest follows the response.
//   - Raft never makes the call, for the term has ended. The response is dropped.
//
// A response may be a flush old when Raft gets it, so reads must not rely on Raft's VerifyLeader
// (readindex.go). Raft's pipeline would go around all this, and is off (open.go).

// replication sends the entries of a leader to its followers.
type replication struct {
	send  func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
	tasks sync.WaitGroup // those that send early

	mu   sync.Mutex                     // guards what follows
	next map[raft.ServerID]*earlyAppend // of each follower that has accepted Raft's latest entries
}

// earlyAppend is the next AppendEntries for a follower.
type earlyAppend struct {
	request  raft.AppendEntriesRequest // has entries once it is sent
	done     chan struct{}             // closed when what follows is set
	response raft.AppendEntriesResponse
	err      error
}

// sendEarly sends new entries to each of the servers that has all those before them.
func (r *replication) sendEarly(servers []raft.Server, entries []*raft.Log, committed uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range servers {
		e := r.next[s.ID]
		if e == nil || e.isSent() || !e.beginsAt(entries[0].Term, entries[0].Index) {
			continue
		}
		e.request.Entries, e.request.LeaderCommitIndex = slices.Clone(entries), committed
		r.tasks.Go(func() {
			defer close(e.done)
			e.err = r.send(s.ID, s.Address, &e.request, &e.response)
		})
	}
}

func (e *earlyAppend) isSent() bool { return len(e.request.Entries) > 0 }

// beginsAt reports whether the request is that of the leader of a term, for entries from an index
// on. A leader never changes its log, so that says which entries they are.
func (e *earlyAppend) beginsAt(term, index uint64) bool {
	return e.request.Term == term && e.request.PrevLogEntry+1 == index
}

// appendEntries is Raft's call. It sends what has not been sent early.
func (r *replication) appendEntries(id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	if len(request.Entries) == 0 { // a heartbeat, or news of a commit
		return r.send(id, target, request, response)
	}
	rest := *request
	if e := r.swapNext(id, nil); e != nil && e.isSent() && e.beginsAt(request.Term, request.Entries[0].Index) {
		<-e.done
		if *response = e.response; e.err != nil || !response.Success {
			return e.err
		}
		rest = skipEntries(rest, len(e.request.Entries))
	}
	if len(rest.Entries) > 0 {
		if err := r.send(id, target, &rest, response); err != nil || !response.Success {
			return err
		}
	}
	r.swapNext(id, &earlyAppend{request: skipEntries(*request, len(request.Entries)), done: make(chan struct{})})
	return nil
}

// swapNext replaces the next request of a follower. Either may be nil.
func (r *replication) swapNext(id raft.ServerID, e *earlyAppend) (old *earlyAppend) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		r.next = make(map[raft.ServerID]*earlyAppend)
	}
	old, r.next[id] = r.next[id], e
	return old
}

// skipEntries returns the request for a follower that has its first n entries, 1 or more.
func skipEntries(request raft.AppendEntriesRequest, n int) raft.AppendEntriesRequest {
	n = min(n, len(request.Entries))
	last := request.Entries[n-1]
	request.PrevLogEntry, request.PrevLogTerm, request.Entries = last.Index, last.Term, request.Entries[n:]
	return request
}

// replicatedLog is the log as Raft gets it: what it appends as the leader is sent early.
type replicatedLog struct {
	raft.LogStore
	node *Node
}

var _ raft.MonotonicLogStore = replicatedLog{}

// IsMonotonic implements raft.MonotonicLogStore as the log below does.
func (l replicatedLog) IsMonotonic() bool { return l.LogStore.(raft.MonotonicLogStore).IsMonotonic() }

// StoreLogs is called on Raft's main goroutine, which alone changes the state and term of a
// leader: see raftTransport on heartbeats.
func (l replicatedLog) StoreLogs(entries []*raft.Log) error {
	if n := l.node; n.started() && n.raft.State() == raft.Leader {
		shiftWallTime(n.cfg.Lab, entries)
		if entries[0].Type == raft.LogCommand { // else the members may be about to change
			n.raftTransport.replication.sendEarly(n.servers(), entries, n.raft.CommitIndex())
		}
	}
	return l.LogStore.StoreLogs(entries)
}
