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
// A seed fixes the plan. In a build with package leasehold/internal/replay, it fixes the whole run.
//
// Start reading at plan.go. docs/develop/testing.md describes how to run the search.
package swarm
