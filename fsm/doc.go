// Package fsm connects the table of leases ([lease.Table]) to Raft. Its [Machine] implements
// raft.FSM, the interface through which hashicorp/raft drives a replicated state machine (FSM
// stands for finite-state machine). The package also defines how log entries and snapshots are
// encoded.
//
// Start with [Machine.Apply] in machine.go. It decodes a committed log entry, applies the command
// to the table, and delivers the result:
//
//	log entry ──DecodeCommand──▶ lease.Command ──Table.Apply──▶ lease.Result
//	                                                              │
//	         proposer (ApplyFuture.Response), Config.Observe ◀────┤
//	         readers of events (Machine.Events) ◀─────────────────┘
//
// The other files can be read in any order:
//
//   - command.go encodes the command in a log entry ([EncodeCommand]).
//   - snapshot.go and record.go encode a snapshot ([WriteSnapshot]), which replaces a prefix of the
//     log. persist.go passes snapshots to Raft.
//   - bytes.go encodes the numbers and strings of both formats.
//   - events.go keeps recent events for clients that watch them ([EventPage]).
//   - marks.go keeps recent state hashes, which nodes compare to detect divergence ([Mark]).
//
// Both formats contain a version number. A node stops when it has to apply an entry that it cannot
// decode, because a replica that skipped the entry would silently diverge from the others.
//
// Raft calls Apply, Snapshot and Restore one at a time, on a goroutine that the comments call
// Raft's FSM goroutine. Only entries that contain a command reach the machine; Raft's own entries,
// such as no-ops and configuration changes, do not. The machine's applied index can therefore stay
// below Raft's commit index indefinitely, and no code may wait for the two to become equal.
package fsm
