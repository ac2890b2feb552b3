// Package cluster runs one node of a leasehold cluster. It connects the state machine to Raft,
// accepts writes while the node is the leader, and serves reads. The documentation of package lease
// defines the terms lease, grant, holder, fencing token, request ID, waiter and register.
//
//	request ──▶ Node ──▶ leadership ──▶ proposer ──▶ Raft ──committed──▶ fsm.Machine
//	                       │    │          ▲                                 │
//	                  read │    │ owns     │ expiries                        │
//	                       ▼    └──────▶ keeper ◀──── result of each entry ──┘
//	                     peers ── "what is your term?" ──▶ the other nodes
//
// These are the main types:
//
//   - A [Node] is one process of the cluster, and the only type that callers need.
//   - The type named leadership holds the state that only a leader has. It lasts for at most one
//     term.
//   - The proposer queues commands and passes them to Raft in batches.
//   - The keeper (package expiry) belongs to a leadership. It tracks the deadlines of leases and
//     waiters, and proposes a command when a deadline passes.
//   - The type named peers sends probes to the other nodes. A probe is a small request outside of
//     Raft, to which a node responds with its identity, term and last log index (a
//     [transport.Hello]).
//   - The changer commits changes of the members.
//
// Three packages in the directory internal support these types. Package membership decides who
// belongs to the cluster, and package health decides when a leader should be replaced. Both build on
// package replica, which holds Raft, the stores and the node's identity.
//
// # Where to start reading
//
// Start with [Node.Acquire] in acquire.go. It calls leadership.write in write.go, which hands the
// command to the proposer in propose.go. The call into Raft is in internal/raftfix/apply.go. When
// Raft has committed the entry, statemachine.go passes it to package fsm, and the result returns
// through proposer.commit. The other subjects are in the following files. The directories health,
// membership and replica are in the directory internal.
//
//	a waiting acquire   wait.go, expiry/conn.go, expiry/wait.go, and untilDisconnect in httpapi/conn.go
//	an expiry           leadership.go, expiry/keeper.go, expiry/propose.go
//	a read              read.go, readindex.go, peers.go
//	a new leader        health/fastfailover.go, leadership.go, expiry/takeover.go
//	start and stop      open.go, layers.go, replica/identity.go
//	membership          membership/membership.go, change.go
//	stepping down       transfer.go, health/watchdog.go, health/stall.go
//	upgrades            level.go, replica/storedlevel.go
//	backup and restore  backup.go, membership/life.go, membership/watch.go, membership/stranger.go
//	lab mode            lab.go, trace.go
//
// In lab mode, a node puts wrappers around some of its parts, to inject faults and to record a trace. A Raft
// request is recorded after it has passed through the workarounds, so the trace shows it as it is really sent.
//
// The workarounds for the Raft library are in internal/raftfix, with a few exceptions.
// Its package comment lists the exceptions. docs/guide/raft.md relates this package to the Raft paper.
//
// # Goroutines
//
// These are the main goroutines that open.go starts. fastFailover.run needs Config.FastFailover.
//
//	proposer.run            passes queued commands to Raft in batches
//	Node.followLeadership   starts and ends a leadership when Raft reports a change of role
//	peers.run               probes the other nodes, with one more goroutine for each of them
//	fastFailover.run        starts an election early when the leader has crashed or is silent
//	watchdog.run            keeps the node from leading if it has diverged, is unreachable or cannot commit
//	Manager.Run             updates the stored identity, and stops a node that was removed
//	Manager.Watch           probes the addresses at which another life of a restored cluster may run
//	Machine.AnnounceEvents  wakes the clients that wait for events
//
// leadership.go starts these for each term in which the node leads:
//
//	Keeper.Run              proposes a command when a deadline has passed
//	Keeper.RunClock         keeps the lease clock running, and detects pauses of the process
//	changer.lead            promotes non-voters to voters
//
// # Time
//
// Only the leader measures the time of leases. It uses the lease clock (expiry/clock.go), a
// monotonic clock that counts at most 100 ms of any pause of the process. The clock never changes
// the state directly. When a deadline passes, the leader proposes an Expire entry, and the grant
// ends when that entry is applied.
//
// # Outcomes of a request
//
// A write returns an [Outcome] or one of the errors in errors.go. The error always says whether the
// request may still take effect: if a leader loses its leadership after appending an entry, the
// next leader may commit that entry.
package cluster
