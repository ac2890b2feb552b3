// Package torture tests real leasehold processes under faults. It starts a cluster on this machine,
// runs the clients of package work while it injects a schedule of faults, and passes the recorded
// history to package check.
//
//	sets ── a seed ──▶ schedule ──▶ nemesis ── kill, SIGSTOP, POST /v1/faults ──▶ nodes
//	work ── clients ─────────────────────────── HTTP ───────────────────────────▶ nodes
//	                                    monitor ◀── logs, samples ────────────────── │
//	clients, monitor, nemesis ──▶ history.jsonl ──▶ check ──▶ verdict.json, report.html
//
// Start reading at run.go. The main parts are:
//
//   - Package localcluster runs the nodes, with the settings in cluster.go.
//   - Package nemesis plays the schedule and restarts nodes that have exited. It acts on the
//     processes through realNodes in inject.go.
//   - The monitor reads each node's log before compaction removes the entries.
//   - An [Outcome] is the result of a run, including the human-readable report.
//
// Clients are goroutines, not separate processes. Package work pauses a client by making it sleep
// and blocking its connections, which has the same effect as stopping a process. The evidence in
// the report shows that paused clients really do act on outdated beliefs. Nodes are paused with
// SIGSTOP, because the behavior of the kernel and of timers matters for them.
//
// A run cannot observe Raft's messages, so it relies on each node's own report of who leads. It
// also cannot see when a renewal reached the leader. Package sim observes both.
//
// # The files of a run
//
//	report.html         the report for people, with the few requests that prove each violation
//	verdict.json        the report for programs
//	history.jsonl       the complete history, with one JSON object per line
//	schedule.jsonl      the faults as they were injected
//	n1.log, …           the output of each node
//	porcupine-1.html, … the calls on a lease for which the checker found no linearizable order (P5)
package torture
