// Package nemesis plays a fault schedule against a cluster, and restarts nodes that exit. The real
// processes of package torture and the simulated nodes of package sim both implement [Cluster], so
// the same code decides for both when a fault starts, which nodes it affects and what the history
// records. Start reading at [Nemesis.Play].
//
// A fault's peers leave out the node that has the fault, and nodes that the cluster does not have. A node
// that is left without peers gets no fault. If no node remains, the step is skipped here, whereas
// "leasehold fault" reports it as failed.
//
// # Concurrency
//
// Each fault runs in its own goroutine, so faults overlap. In addition, each running process has a
// supervisor goroutine that waits for its exit. Only the goroutine that holds a node's claim may
// pause, stop or start that node:
//
//	             step: pause                  step: kill, stop or replace
//	paused    ◀──────────────    running    ─────────────────────────────▶   down, then starting
//	(claimed) ──────────────▶  (unclaimed)  ── supervisor: process exited ─▶ (claimed)
//	               resumed          ▲                                            │
//	                                ╰──────── started, with a new supervisor ────╯
//
// The races are resolved as follows:
//
//   - A step finds its node claimed or not running. The step is skipped, because a step that waited
//     would no longer follow the schedule.
//   - A step stops a process, and the supervisor sees the exit. The step cancels the supervisor
//     first, so the node is restarted only once and the exit does not count as a failure.
//   - A process exits while its node is claimed, for example just after its start. The supervisor
//     waits for the claim, so the node is never left down.
//   - Two replacements overlap. The second is skipped, because the nodes that still have their
//     disks might never form a majority again.
//
// Claims are channels, because time in a testing/synctest bubble does not advance while a goroutine
// waits for a mutex.
package nemesis
