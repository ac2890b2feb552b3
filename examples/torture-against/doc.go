// Command torture-against runs leasehold's checker against another lock service. It checks that
// tokens increase, that all calls are linearizable, and that no lease expires early or is revived
// after it has ended.
//
//	go run ./torture-against --peer etcd  --endpoint 127.0.0.1:2379
//	go run ./torture-against --peer redis --endpoint 127.0.0.1:6379 [--forget 10s]
//
// Clients acquire, renew, pause, release and let leases expire, while a reader observes the leases.
// They record the same kind of history as leasehold torture, but without a log, so only the
// properties that follow from the responses are checked. You inject the faults yourself, for
// example by killing, pausing or partitioning the service. --forget makes Redis lose its data once,
// which resembles a failover to a replica that lacks the latest writes.
//
// Exit codes: 0 holds, 1 violated, 2 inconclusive, 3 no verdict.
//
// Start reading at [Peer], the interface to the service under test. Each service has its own file.
package main
