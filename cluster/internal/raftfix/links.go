package raftfix

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// The library limits a request by its number of entries, whatever their size, and gives it a fixed
// time. If the link cannot deliver the request in that time, every retry fails in the same way, and
// the follower never catches up. The sender cannot observe the progress of a request either, because
// a proxy may accept all of it immediately. The paper assumes that retries eventually succeed.
//
// So the shim adapts each request to the outcome of the previous request to that follower:
//
//   - It limits the entries in bytes. The limit shrinks after a failure, and grows again as long as
//     requests take less than half of their time.
//   - A large request gets more time if the previous request was slow. This lets a snapshot or a
//     single large entry through, which cannot be made smaller.
//
// A leader may send any number of entries, and timeouts do not affect safety.

const (
	// The limit of a request begins at initialBytes, and changes by at most a factor of limitStep.
	minBytes, initialBytes, maxBytes = 16 << 10, 256 << 10, 4 << 20
	limitStep                        = 4
	// entryOverhead is roughly the encoded size of an entry without its data.
	entryOverhead = 64
	// maxTimePerByte bounds the additional time of a request. A slower link could not even carry the
	// heartbeats.
	maxTimePerByte = 2 * time.Millisecond
	// brokenAfter is how much time may go into failed attempts before a link counts as broken rather
	// than slow. Each attempt counts as at least rpcTimeout.
	brokenAfter = 45 * time.Second
)

// link is what the requests to one follower have shown about the network in between.
type link struct {
	limit int           // maximum size of the entries in a request
	took  time.Duration // duration of the latest successful request, or of a longer attempt since

	// These fields describe the attempts since the latest success, within one term.
	term      uint64
	large     bool // an attempt has exceeded minBytes
	failedFor time.Duration
}

// links holds the link to each follower.
type links struct {
	mu  sync.Mutex // guards all
	all map[raft.ServerID]link
}

// update changes the link to a follower, if change is not nil, and returns the link.
func (ls *links) update(id raft.ServerID, change func(*link)) link {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l, known := ls.all[id]
	if !known {
		l.limit = initialBytes
	}
	if change != nil {
		change(&l)
		if ls.all == nil {
			ls.all = make(map[raft.ServerID]link)
		}
		ls.all[id] = l
	}
	return l
}

// load describes the content of a request.
type load struct {
	bytes   int
	limited bool // entries were left for the next request
}

// limitBytes removes the entries that exceed the follower's limit, but keeps at least one entry. It
// must change the library's own request, because the library counts the entries of that request as
// stored when the call succeeds.
func (s *Shim) limitBytes(id raft.ServerID, request *raft.AppendEntriesRequest) (ld load) {
	limit := s.links.update(id, nil).limit
	for i, entry := range request.Entries {
		size := entryOverhead + len(entry.Data)
		if i > 0 && ld.bytes+size > limit {
			request.Entries, ld.limited = request.Entries[:i], true
			break
		}
		ld.bytes += size
	}
	return ld
}

// begin records that a request is about to be sent.
func (l *link) begin(term uint64, ld load) {
	if l.term != term {
		l.term, l.large, l.failedFor = term, false, 0
	}
	l.large = l.large || ld.bytes > minBytes
}

// end records the outcome of a request.
func (l *link) end(ld load, took time.Duration, failed bool) {
	if failed {
		l.took, l.failedFor = max(l.took, took), l.failedFor+max(took, rpcTimeout)
		if ld.bytes > minBytes {
			l.limit = max(min(l.limit, ld.bytes)/limitStep, minBytes)
		}
		return
	}
	l.took, l.large, l.failedFor = took, false, 0
	if ld.limited && took < rpcTimeout/2 {
		growth := min(float64(rpcTimeout/2)/float64(took), limitStep)
		l.limit = min(int(float64(l.limit)*growth), maxBytes)
	}
}

// extraTime returns how much longer than the library's timeout a request of that size may take.
func (l link) extraTime(bytes int64) time.Duration {
	return min(2*l.took, time.Duration(bytes)*maxTimePerByte)
}

// SendsLargeRequest reports whether this node is sending a follower a snapshot or many bytes of
// entries, and can still expect them to arrive. The follower confirms nothing during that time.
func (s *Shim) SendsLargeRequest(id raft.ServerID) bool {
	l := s.links.update(id, nil)
	return l.large && l.failedFor < brokenAfter && s.role() == role{raft.Leader, l.term}
}
