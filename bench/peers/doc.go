// Command peers compares leasehold with etcd and ZooKeeper on this machine. It prints the medians
// as two Markdown tables: throughput, and the gap in service after the leader fails.
// scripts/peers.sh builds the required programs and runs this command. Start reading at main.go.
//
//	round ──▶ peer ── new nodes on 127.0.0.1 ─┬▶ work ───▶ run ────▶ rate
//	                                         └▶ fault ──▶ trial ──▶ gap
//
// A peer is one of the three systems. A work is a workload, an operation that the clients repeat.
// A run measures one workload with a given number of clients, and its rate is in operations per
// second. On Linux, a run also measures the processor time per operation of all nodes, and of the
// load, which is this program. Both include background work: the heartbeats of the nodes, and the
// relays that delay.go runs in this program. Neither includes strace, which delays the flushes.
//
// Every peer is measured in every round, so a slowdown of the machine that lasts for a round affects
// all peers. A shorter slowdown, or other load on the machine, changes the ratios between the peers.
// A workload is measured only after its rate has stopped rising, which warmup.go decides.
//
// The clients are goroutines of one program, and use each peer's usual Go client. They connect to
// the leader, except in a failover. By default, leasehold clients share requests, etcd clients share
// a connection, and each ZooKeeper client has its own connection. With -separate they share nothing.
// The nodes keep their default settings, apart from logging and ZooKeeper's limits on connections.
// All of them fsync before they confirm a write. delay.go can slow down their disks and the links
// between them.
//
// # Differences between the workloads
//
//	        leasehold                etcd                       ZooKeeper
//	cycle   two log entries          two: put and delete a key  two: create and delete a node
//	renew   a log entry              none: the leader notes it  none: a read keeps the session
//	queue   the server grants the    each client writes a key   each client creates a node
//	        lease to the next waiter and watches the previous   and watches the previous
//
// In renew, only leasehold waits for the disk, because a quorum stores each renewal.
//
// In cycle, the etcd and ZooKeeper clients already have their lease or session, which would
// otherwise cost two more log entries. The responses of leasehold and etcd contain the fencing
// token. ZooKeeper's Go client would need an extra read to get it, and this benchmark omits that read.
// Only leasehold checks that a release comes from the holder.
//
// In queue, etcd and ZooKeeper run the lock recipes of their Go clients. In the other workloads, each
// step is one request. The clients of leasehold use client.API, which lacks the timers and the
// background renewals of client.Client.
//
// # Failover
//
// A trial starts when all nodes are in one term and have applied the same entries. Busy clients
// acquire and release leases for a second. Then the leader gets SIGKILL (crash) or SIGSTOP
// (freeze). As soon as its process has ended or stopped, one more client starts a probe every 5 ms:
// an acquire of a new name, which is a replicated write in every peer. The gap is the time from the
// signal to the first successful response to a probe. Afterwards the node is restarted or continued.
//
// A trial counts only if the node reported that it led just before the signal, and another node
// then leads in a later term. The table shows how many trials counted.
//
// Three choices keep client timeouts from deciding the result:
//
//   - A probe does not wait for earlier probes, so it needs no timeout, and all clients keep their
//     default timeouts. The gap therefore says when service resumes. An individual call that was sent
//     to the failed leader can take longer.
//   - Clients get only the addresses of the followers. That is the best case for etcd and ZooKeeper,
//     whose clients are then never connected to a frozen node. The client of leasehold is redirected
//     to the leader, and has to notice the failure itself.
//   - ZooKeeper's Go client tries the servers again after 5 ms, instead of sleeping for a second.
//
// The nodes keep their default timeouts, which for ZooKeeper are the ones of its sample configuration.
// A node that was restarted after a crash is not warmed up again.
//
// # Baseline
//
// The baseline is another leasehold program, measured as one more peer. Both use the Go client of
// this source tree, so their ratio compares the servers only.
//
// # Benchmarks of leasehold alone
//
// The Go benchmarks start a cluster in the same way as this command. scale_test.go measures how late
// leases expire, and how leasehold behaves with many leases. fleet_test.go counts the leases that
// many separate holders lose in a failover and under overload.
package main
