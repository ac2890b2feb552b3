// Package nodes runs a small leasehold cluster inside the current process, so that the examples
// need no setup. The nodes use real Raft and real files. Each node listens on a free port of
// 127.0.0.1 and keeps its data in a temporary directory. Start reading at [Start].
//
// Use this package only for examples and tests. All nodes fail together with their process, so the
// cluster provides no fault tolerance.
package nodes
