// Package clusterctl implements "leasehold cluster", which runs and breaks a cluster on this machine.
// scripts/cluster.sh is a wrapper of that command. Start reading at [Run], and then at start.go.
//
// The nodes and the gateway outlive the command, so the state of the cluster consists only of their
// processes and of these files in the cluster directory.
//
//	size           the number of nodes and the base port, as in "3 8000", and then the node IDs
//	NODE/          the node's data directory
//	NODE.log       the node's output
//	NODE.pid       its process ID, followed by "stopping" once it has been asked to shut down
//	NODE.flags     how to start it again; see flags.go
//	.cluster.host  the name of the machine on which the nodes were started
//	.slow          exists in slow mode; see modes.go
//	.manual        exists in manual mode
//	.partition     the two sides of a partition; see partition.go
//	.NODE.pending  exists if the partition has changed while the node was paused
//	.cluster.lock  exists while a command holds the lock
//
// The file size marks the files of the listed nodes as ours. Without it, nothing is ever deleted.
//
// A node is in one of four states. It is running or paused if it has a process. Otherwise it is dead
// if its pid file remains, and stopped if not.
//
// Several commands can run concurrently, for example in a terminal and for the web UI. A command holds
// the lock from before it reads the files until it has finished changing them, and until every process
// that it has started can be found. It waits for an election without the lock wherever it can. Kill,
// pause and resume send their signals without the lock, so that they take effect immediately.
package clusterctl
