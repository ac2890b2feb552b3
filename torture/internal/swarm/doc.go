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
// The search has no scripted scenarios. It consists of independent actions, events that can trigger
// those actions, and oracles that check invariants. If it misses a bug, add the missing action, event
// or oracle, and check that the search then finds the bug by itself. Never add a sequence of steps.
//
// It uses only a node's exported API, its network traffic and its disk writes.
//
// A seed fixes the plan, but not the order of goroutines or the random timeouts of Raft. A
// violation may therefore need several attempts to appear again.
//
// Start reading at plan.go. docs/VERIFICATION.md describes how to run the search.
package swarm
