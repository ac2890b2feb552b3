// Package swarm searches for bugs in package cluster with many small, cheap simulations, each of a
// different cluster under a different subset of faults ("swarm testing", Groce et al., 2012).
//
//	seed ──▶ [Generate] ──▶ [Plan] ──▶ [Run]: real nodes in virtual time ──▶ [Outcome]
//	         plan.go                   world.go, machine.go
//	                                     │ actions.go: what a step does
//	                                     │ workload.go: what clients do
//	                                     ▼
//	                           network.go, disk.go ──▶ events, which trigger steps
//	                                     │
//	                                     ▼
//	                     package oracle (safety), liveness.go, members.go, elections.go
//
// The search has no recipes. It consists of single, independent actions, of events that may trigger
// them, and of oracles. If a bug escapes it, add the action, the event or the oracle that was
// missing, and check that the search then finds the bug by itself. Never add a sequence of steps.
//
// It uses only the exported API of a node, and what is on the wire and on the disks.
//
// A seed fixes the plan, but not the order of goroutines or the random timeouts of Raft. A
// violation may therefore need several attempts to appear again.
//
// docs/VERIFICATION.md describes how to run the search.
package swarm
