// Package nodes runs a small leasehold cluster in this process, so that an example
// can be tried without any set-up: real nodes, real Raft and real disks, each node
// at a free port of 127.0.0.1, with its data in a temporary folder.
//
// It is for examples and for tests. All nodes die with the one process that they are
// in, which is what a cluster exists to avoid.
//
// One noun: [Nodes], which [Start] returns.
package nodes
