// Package clustertest runs whole clusters inside a testing/synctest bubble. The nodes, Raft and
// Raft's network transport are real, but the network and the disks are in memory and can inject
// faults, and time is virtual. A failover that takes a second in virtual time takes milliseconds to
// test, and a leaked goroutine fails the test.
//
// Start with [New] in cluster.go. A [Cluster] starts, stops, crashes and isolates its nodes. A
// [Disk] keeps the data of one node across restarts.
//
// When the test ends, the cluster removes all network faults, waits until all running nodes have
// applied the same entries, and checks the invariants that must hold after any test (check.go).
package clustertest
