// Package raftfix holds the workarounds for hashicorp/raft v1.8.0, which leasehold uses without
// forking it. docs/guide/raft.md relates the library to the Raft paper. A [Shim] sits between the library
// and its network and log:
//
//	other nodes ──▶ receive.go, heartbeats.go, snapshots.go ───────▶ Raft ──▶ log.go, stable.go ──▶ disk
//	other nodes ◀── routes.go ◀── send.go, pace.go, elections.go ◀── Raft ◀─▶ apply.go, futures.go ◀─▶ callers
//
// The comment of each workaround says what the library does, what the Raft paper requires, and why
// the workaround is safe. "The paper" is the extended version of the Raft paper, "the thesis" is
// Diego Ongaro's dissertation, and "Raft" or "the library" is hashicorp/raft. Start with shim.go,
// and then read limitCommit in send.go, which is a typical workaround. The next three paragraphs
// state the principles that apply to all workarounds.
//
// The shim never sends a message of its own to another node. Refusing, limiting or delaying a
// message is always safe, because Raft tolerates a network that loses and delays messages. Only
// six workarounds change a message in another way, or create a message for this node's own Raft.
// They deserve the closest reading: skipApplied, skipConflicts, acceptCandidate, staleLeader, the
// response in installSnapshot, and [Shim.Campaign].
//
// The library handles requests and changes its state on a single goroutine, here called Raft's main
// goroutine. A check that depends on Raft's state runs on that goroutine, when Raft calls a store
// or reads a snapshot. A message waits for that goroutine, so a condition that was true when the
// message arrived may be false when Raft acts on it. Other goroutines rely only on facts that stay
// true, such as "this entry has been applied". The checks in staleLeader and Campaign are
// exceptions, because an outdated result there affects only when an election happens.
//
// A connection belongs to a member, not to an address, because an address can pass from one node to
// another (routes.go).
//
// The diagram omits the workarounds for leadership transfer (transfer.go), for an election on demand
// (campaign.go), for a restart (recovery.go, backlog.go), for compaction (compaction.go), and for
// flushing during replication (overlap.go). A few workarounds are in other packages:
//
//   - transport/progress.go lets a request take as long as it makes progress, because the library's
//     fixed timeout would end the same request forever on a slow link. With TLS, the link must carry
//     about 8 kB/s, because the receiver sees only whole records. It also ends a silent call after 10 s,
//     although the library's timeout for a snapshot can be minutes.
//   - transport/dial.go names the intended member when it connects, and any other node refuses the
//     connection.
//   - cluster/internal/health/watchdog.go withdraws a leader whose disk hangs. The library would
//     continue its heartbeats, so the followers would never replace a leader that cannot commit.
//   - cluster/internal/membership/bootstrap.go completes an interrupted bootstrap. The library writes
//     term 1 and entry 1 separately, and refuses to start over after a crash between the two writes.
//   - cluster/disk/guard.go stops the node when a write fails. The library would panic, ignore the
//     error, or win the next election and fail again.
//   - cluster/disk/recovery.go repairs a saved term that an older release has lowered.
//   - fsm/persist.go keeps a node from saving and installing snapshots concurrently, because the
//     library assumes that the snapshot that finishes last is the newest.
//
// Three files are not workarounds. tap.go lets package trace observe the messages on the wire,
// followers.go records what the followers have stored, and manual.go lets a student drive Raft by hand.
//
// The library uses two requests from the thesis that the paper does not have. With a pre-vote
// (section 9.6), a node asks whether it could win an election before it increases its term. With
// TimeoutNow (section 3.10), a leader transfers leadership: the receiver starts an election
// immediately.
package raftfix
