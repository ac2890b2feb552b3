// Package segments stores Raft's log in segment files, using hashicorp/raft-wal. An append needs
// one fsync, whereas a bbolt transaction needs two.
//
//	log/00000000000000000001-0000000000000000.wal     entries 1 to 40,000: sealed
//	log/00000000000000040001-0000000000000001.wal     entries from 40,001 on: the tail
//
// Entries are appended to the last segment, the tail. When the tail is full it is sealed: a table
// with the offsets of its entries is appended, and the file is never written again. (raft-wal calls
// this table the segment's index. It is unrelated to a log index.) Then a new tail is created.
// Sealing the tail and creating the next tail is called a rotation. The list of segments is kept in
// a raft.StableStore, beside Raft's term and vote.
//
// This package adds stricter checks to the library. The library treats the first invalid byte as
// the end of the log, as if a crash had interrupted the last write. If the byte was damaged
// instead, acknowledged entries would be lost silently. So [Open] first reads all segments
// (scan.go) and distinguishes the two cases. It can do so because every new segment is filled with
// a known byte, the filler (filler.go):
//
//	an interrupted write    some of its sectors still hold the filler; the write is discarded
//	damage                  anything else; Open fails
//
// Open also completes a rotation that a crash has interrupted (list.go), and fsyncs the entries
// that it finds. However long the log is, only a few of its files are open (descriptors.go), and
// only the tail has buffers in memory (writers.go).
//
// Start with [Open] and [Log] in log.go.
package segments
