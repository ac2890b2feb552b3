// Command peers measures leasehold beside etcd and ZooKeeper on this machine, and prints the
// medians as two Markdown tables: rates, and gaps in service after the leader fails.
// scripts/peers.sh builds what it needs and runs it.
//
//	round ──▶ peer ── new nodes on 127.0.0.1 ─┬▶ work ───▶ run ────▶ rate
//	                                         └▶ fault ──▶ trial ──▶ gap
//
// A peer is one of the three. A work is what clients do again and again, a run is one work with
// so many clients, and its rate is how often they did it in a second. Every peer has its turn in
// every round, so that a machine that gets slower does so for all. Whatever else runs on the
// machine moves the ratios too, not only the rates.
//
// Clients are goroutines of one program, with the usual Go client of each peer. Those of leasehold
// share requests, those of etcd a connection; of ZooKeeper each has its own. The nodes have the
// settings that they come with, and all of them flush what they write before they answer.
//
// # What is not the same work
//
//	        leasehold                etcd                       ZooKeeper
//	cycle   two log entries          two: put and delete a key  two: create and delete a node
//	renew   a log entry              none: the leader notes it  none: a read keeps the session
//	queue   the server grants the    clients write a key each,  clients write a node each,
//	        lease to who is next     and watch the one before   and watch the one before
//
// So in renew only leasehold waits for disks: a majority has the renewal before it is confirmed.
//
// In cycle the clients of etcd and ZooKeeper have their lease or session already, which would
// be two more log entries. The token is part of the answers of leasehold and etcd; for that of
// ZooKeeper a client would have to read the node, and here it does not.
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
// Two choices keep client timeouts from deciding the result:
//
//   - A probe does not wait for earlier probes, so it needs no timeout, and all clients keep their
//     defaults. The gap therefore says when service resumes. An individual call that was sent to the
//     failed leader can take longer.
//   - Clients get only the addresses of the followers. That is the best case for etcd and ZooKeeper,
//     whose clients are then never connected to a frozen node. The client of leasehold is redirected
//     to the leader, and has to notice the failure itself.
//
// The gap includes the client's own pauses. ZooKeeper's Go client sleeps for a second after it has
// tried every server, which can be most of its gap after a crash. ZooKeeper has the timers of its
// sample configuration, so followers wait 10 s (syncLimit × tickTime) for a frozen leader.
//
// # Baseline
//
// The baseline is another leasehold program, measured as one more peer. Both use the Go client of
// this source tree, so their ratio compares the servers only.
package main
