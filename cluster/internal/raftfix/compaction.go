package raftfix

import "github.com/hashicorp/raft"

// sentSnapshot describes the snapshot from which a follower is catching up.
type sentSnapshot struct {
	index uint64 // of the last entry that the snapshot covers
	size  int64  // in bytes
}

// limitCompaction returns the last entry that a leader may delete, if Raft wants to delete up to last.
//
// The library keeps a fixed number of entries. A follower that needs a long time for a snapshot may find
// the following entries deleted, and then gets snapshot after snapshot without ever catching up. The
// paper leaves open when entries are deleted, so it is safe to keep more of them.
//
// So the leader keeps the entries that such a follower needs, as long as they are smaller than its
// snapshot. That bounds the log, and it suffices for every link that is faster than the writes: fewer
// bytes are then written during the transfer than the transfer carries.
func (s *Shim) limitCompaction(last uint64) uint64 {
	limit := last
	for _, server := range s.servers() {
		f := s.follower(server.ID)
		previous := max(f.snapshot.index, f.confirmed) // The next request names the term of this entry.
		if f.snapshot.size > 0 && s.hasEntriesWithin(previous, last, f.snapshot.size) {
			limit = min(limit, previous-1)
		}
	}
	return limit
}

// hasEntriesWithin reports whether the log has the entries from first to last, in at most size bytes.
func (s *Shim) hasEntriesWithin(first, last uint64, size int64) bool {
	for index := first; index <= last && size >= 0; index++ {
		var entry raft.Log
		if s.log.GetLog(index, &entry) != nil {
			return false
		}
		size -= int64(entryOverhead + len(entry.Data))
	}
	return size >= 0
}
