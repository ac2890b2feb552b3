// Package disk stores the state that must survive a restart of a node: the node's identity, and
// Raft's log, term, vote and snapshots.
//
//	Raft ──▶ Guarded ──▶ Stores ◀── Folder.Open
//	            │           │
//	            │           ├── Log        log/ (package segments), with a checksum per entry
//	            │           ├── Stable     raft.db: term and vote (in format version 1 also the log)
//	            │           ├── Snapshots  snapshots/: the two latest snapshots
//	            │           └── Identity   node.json
//	            │
//	            └── stops the node when a write fails or hangs
//
// A [Disk] is the storage of one node, and only one process can open it at a time. [Folder]
// implements Disk with a data directory; tests use an implementation in memory. Opening a Disk
// yields its [Stores], and [Guarded] wraps the stores for use by Raft.
//
// Start with [Folder.Open] in folder.go. Then follow an appended log entry from guard.go through
// checksum_log.go into package segments.
//
// # Damage
//
// Open checks the whole data directory before it uses or changes any of it (check.go), and refuses
// a damaged directory. Raft is safe only if nodes remember their votes and the entries that they
// have acknowledged. A node that started with part of its state missing could cause the loss of
// committed entries.
//
// raft.db and the files beside it must agree in both directions. The snapshot (snapshot_record.go) and
// the segments that raft.db records must exist, and no segment with entries may be newer than its list.
//
// # Interrupted writes
//
// After a crash, a snapshot may exist beside the log that it should have replaced, or a vote may be
// newer than the saved term. [Recover] completes such an update before Raft reads the stores.
package disk
