// Package expiry runs the timers of the leader. It decides when a grant that was not renewed
// expires, when a lock delay ends, and when a waiter is removed from its queue because its client
// no longer waits. (etcd calls this component the lessor.)
//
// The state machine has no clock, because every node must compute the same state from the log. So a
// timer never changes a lease directly. When a deadline passes, the leader proposes a command, and
// the lease table decides whether that command is still valid when it is applied:
//
//	entry applied ──▶ Keeper.Observe ──sets──▶ deadline ◀──compares── lease clock
//	                                              │ has passed
//	                                              ▼
//	     entry applied ◀── Raft ◀── propose(Expire, Reopen or Abandon)
//
// An expiry may be late, but it must never be early: the holder relies on its lease for the whole
// TTL, so an early expiry could result in two holders. Whenever this package is in doubt, it waits
// longer.
//
// # Terms
//
//   - A leadership is the period in which this node is the leader of one Raft term.
//   - The [Keeper] owns all deadlines of one leadership. Each leadership has a new keeper.
//   - Lease time is the time on the keeper's lease clock, which counts at most 100 ms of any
//     pause of the process.
//   - A deadline is the lease time at which the keeper proposes a command. It is due once that time
//     has been reached. It is watched while it is in the heap that [Keeper.Run] checks.
//   - To arm a lease is to start its timer, that is, to set its deadline.
//   - A lock delay is an optional period after an expiry or revocation during which the lease is
//     not granted again. The lease is "cooling" during that period.
//   - A waiter is an acquire request in the queue of a lease. It is part of the replicated state.
//     Its wait time is how long its client is willing to wait (wait_ms).
//   - The type named wait is the leader's local record of a waiting acquire. It lasts from just
//     before the acquire is proposed until it is granted or abandoned, and is not replicated. A
//     [Conn] is one connection on which the client waits for the response.
//
// # Where to start
//
// Follow one expiry:
//
//  1. [Keeper.Observe] (keeper.go) sees the log entry that grants or renews a lease, and sets the
//     deadline to one TTL from now.
//  2. [Keeper.Run] (propose.go) finds that the lease clock (clock.go) has reached the deadline, and
//     proposes a [lease.Expire] (deadline.go).
//  3. Raft commits the entry. The table ends the grant, unless it was renewed in the meantime.
//  4. [Keeper.Observe] sees that result too. It removes the deadline, or sets a new deadline for
//     the lock delay or for the next holder.
//
// Then read takeover.go for the start of a leadership, wait.go and conn.go for waiting requests,
// and hold.go for leadership transfers.
package expiry
