// Package segments keeps the log of Raft in segment files, by hashicorp/raft-wal. An append
// takes one flush, where a database takes two.
//
//	log/00000000000000000001-0000000000000000.wal     entries 1 to 40,000, sealed
//	log/00000000000000040001-0000000000000001.wal     entries 40,001 to now: the tail
//
// Which segments there are stands beside Raft's term and vote, in a raft.StableStore.
//
// One noun: a [Log]. What this package adds to the library is caution. The library takes the
// first byte that makes no sense for the end of the log, as if a crash had cut off the last
// write. If that byte was damaged, entries that were acknowledged would be gone without a
// word. So [Open] first reads all segments (scan.go) and tells one from the other:
//
//	a write that was interrupted    some of its sectors still hold the filler: it is removed
//	damage                          anything else: the log does not open
//
// It also completes the change from one segment to the next, should the process have ended
// within it (list.go), and flushes the entries that it finds. However long the log is, only a few
// of its files are open (descriptors.go), and only the tail has buffers in memory (writers.go).
package segments
