// Package swarm searches for bugs in package cluster with many small, cheap simulations, each of a
// different cluster under a different subset of faults ("swarm testing", Groce et al., 2012).
//
//	seed ──▶ [Generate] ──▶ [Plan] ──▶ [Run]: real nodes in virtual time ──▶ [Outcome]
//	         plan.go                   world.go, machine.go
//	                                     │ actions.go, slow.go, operator.go, manual.go: what a step does
//	                                     │ workload.go, contenders.go: what clients do
//	                                     ▼
//	                           network.go, disk.go ──▶ events, which trigger steps
//	                                     │
//	                                     ▼
//	          package oracle (Raft's safety), ledger.go (leases), liveness.go,
//	          members.go, elections.go, stops.go
//
// The search has no scripted scenarios. It consists of independent actions, events that can trigger
// those actions, and oracles that check invariants. If it misses a bug, add the missing action, event
// or oracle, and check that the search then finds the bug by itself. Never add a sequence of steps.
//
// It uses only a node's exported API, its network traffic and its disk writes.
//
// # What a seed contains
//
// A seed fixes the plan. In a build with package leasehold/internal/replay, it fixes the whole run.
//
//   - The cluster has one, three or five initial members, and more nodes may join it, some of them as
//     nonvoters. The seed also chooses the snapshot settings, a round trip of up to 100 ms, a flush
//     time of up to 280 ms, and the nodes that use fast failover (switches.go).
//   - The load ranges from one write every 50 ms to one write per hour, and a write may be a large
//     batch. Every node that believes that it leads gets writes and reads. In a third of the seeds,
//     clients also compete for a lease with a short TTL: they wait, renew at the last moment, reclaim,
//     disconnect and retry.
//   - A step performs one action, which is a single fault or a single command of an operator
//     (actions.go). Each seed uses only a random subset of the actions. Addresses are reused, and an
//     old address may still lead to a node that has moved.
//   - A step can wait for an event before it begins or ends its action (events.go).
//   - A quiet period follows every few steps. Nothing changes for at least 6 s, and sometimes for
//     minutes. The faults often stay active during this period, so the oracles can check that a healthy
//     majority makes progress despite them.
//
// By default, every eighth seed runs in manual mode (manual.go), and in every fifth seed the clients
// also compete for three slots of their lease.
//
// # Running it
//
//	make swarm SEEDS=10000                  search in two processes, and print a summary for each oracle
//	make swarm ARGS=-crashes                add many more crashes of the leader
//	make swarm ARGS='-manual 1'             run every seed in manual mode
//	make swarm ARGS='-slots 1'              request slots in every seed
//	make swarm ARGS='-seed 5001 -for 2m'    start at another seed, and stop after two minutes
//
// "make check" searches 100 seeds. A search of 1,000 seeds or more also tests its own coverage. For example,
// it fails if some kind of fault never took effect.
//
// After a violation, the search prints the steps, the state of each node, and two commands. TestReplay
// repeats the run exactly; add -trace to see the logs of the nodes and their requests. TestShrink finds
// and saves a plan with fewer steps that violates the same oracle.
//
// Start reading at plan.go.
package swarm
