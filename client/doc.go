// Package client acquires leases from a leasehold cluster and keeps them renewed.
//
// This function does work that must not run twice at the same time:
//
//	func nightly(ctx context.Context, steps []func(context.Context, uint64) error) error {
//		c, err := client.New(client.Config{Servers: []string{"127.0.0.1:8001"}})
//		if err != nil {
//			return err
//		}
//		defer c.Close()
//
//		l, err := c.Acquire(ctx, "jobs/nightly", client.AcquireOptions{Wait: time.Minute})
//		if err != nil {
//			return err
//		}
//		defer l.Release()
//
//		for _, step := range steps {
//			if err := l.WaitHeld(ctx); err != nil {
//				return err
//			}
//			if err := step(l.Context(), l.Token()); err != nil {
//				return err
//			}
//		}
//		return l.Err()
//	}
//
// A lease is a named lock with a time limit. A grant gives the lease to one holder, and is live
// until it ends. Other clients can wait in the lease's queue. The grant expires unless the holder
// renews it within its TTL (time to live). Each grant has a fencing token, a number that is higher
// than the tokens of all earlier grants.
//
// Most programs need only the first two of these types:
//
//   - A [Client] is one holder. It acquires and renews any number of leases. With a lease, the
//     instances of a program can also elect their own leader ([Client.Elect]) and learn which
//     instance leads ([Client.Observe]).
//   - A [Lease] is one grant, with its fencing token and a context that ends when the lease
//     is lost or released.
//   - An [API] has one method for each call of the HTTP API. It renews nothing.
//
// Package [leasehold/client/clienttest] provides an in-memory server for testing code that uses
// these types.
//
// # The life of a lease
//
//	                     ┌──── a renewal is confirmed ────┐
//	                     ▼                                │
//	Acquire ─────────▶ held ── no renewal for TTL/2 ─▶ uncertain
//	                     │                                │
//	                     ├── the server reports the end ──┤
//	       Release ◀─────┤                                ├── the deadline passes
//	          │          └──────────▶ lost ◀──────────────┘
//	          ▼
//	       released
//
// A renewal is confirmed when its successful response arrives. Each Lease has a deadline, at which
// the client considers it lost. The deadline is the time just before the latest confirmed renewal
// was sent, plus the TTL, minus a safety margin. It therefore passes before the server can expire
// the lease. The client renews a lease after a third of its TTL, and more often as the deadline
// nears.
//
// The margin is TTL/20 + 10 ms. It covers late timers, and clocks whose rates differ by up to about
// 5 %. If time synchronization may change the rate of a clock by more than that (slewing), set
// [AcquireOptions.LockDelay], which delays the next grant after an expiry.
//
// The time for which the machine is suspended counts toward the deadline. A single forward jump of the
// wall clock by more than 5 s counts as a suspension, so setting the clock forward can end a lease.
// Smaller steps only bring the next renewal forward, and can make the lease uncertain until then.
//
// A process can be paused between checking its lease and acting on it. So send [Lease.Token] with every
// read and write, and let the resource that the lease protects refuse older tokens. Package fence does
// that for HTTP servers and SQL databases, and docs/use/fencing.md has the full rule.
//
// # Retries and errors
//
// Every call finds the Raft leader by itself and retries until it has a response or its time is up.
// A retry never makes a second grant. Calls that are not idempotent, such as a write to a register
// (a small value that the cluster stores), are not retried after an attempt whose outcome is
// unknown.
//
// Test errors with [errors.Is]:
//
//   - [ErrNotAcquired]: the lease is taken, and was not granted within the wait.
//   - [ErrLost]: the lease is lost. A *[LostError] says why.
//   - [ErrUnavailable]: no server could serve the request.
//   - [ErrUnknown]: the request may or may not have taken effect.
//
// If the cluster refuses a request, an *[Error] has the details. Config.OnError receives the errors
// of background work, such as failed renewals.
//
// The error of an interrupted call also matches the cause of its context. A call under the context of
// another lease can therefore match ErrLost because that other lease is lost. [Lease.Err] and
// [Error.Code] do not depend on the cause.
//
// # Reading the code
//
// The package has two layers. The upper layer, [Client] and [Lease], decides how long a grant
// may be relied on. The lower layer, [API], gets one request to the right server. The lower
// layer uses no type of the upper layer; it reports what it learns about grants through one
// interface, which tracker.go implements. orphans.go releases the grants that failed calls leave behind,
// and lockdelay.go decides which grants must expire instead. The end of doc.go lists the files of each layer.
//
// Start at [Client.Acquire], and follow the request to the network:
//
//	acquire.go      Client.Acquire, Client.acquireOnce  choose a request ID, create the Lease
//	api_acquire.go  API.acquire                         build the request
//	retry.go        call, API.retry                     contact the servers in turn
//	hedge.go        API.hedgedAttempt                   ask who leads if a server is silent
//	send.go         hedge.attempt … API.roundTrip       follow a redirect, check the cluster, send
//
// The comments use these terms:
//
//   - A call is one operation of the [API], such as an acquire, with all its retries.
//   - An attempt sends the request of a call to one server. A round makes an attempt at each server.
//   - A copy of a request is what a server receives. Each attempt sends a copy, and a proxy may
//     repeat or delay that copy.
//   - A response is definitive if it ends the call: it is a success or a refusal; see response.go.
//   - The given servers are those in Config.Servers. The other members are spares; see spares.go.
//   - The pinned cluster is the only cluster whose responses the client accepts. If that cluster is
//     replaced, the client leaves it and moves to the new cluster; see cluster_pin.go.
//
// Then read deadline.go, which decides when a holder must stop, status.go and renewer.go. On a first
// reading, skip the files that handle special cases: batch.go (concurrent calls), longwait.go and
// waitcheck.go (waits), suspend.go (clocks that jump), and cluster_pin.go and poll.go (other clusters).
// Before you add code that tests an error, read cause.go.
package client

// The files of the upper layer (Client and Lease):
//
//	acquiring    client.go, acquire.go, acquire_all.go, elect.go, observe.go
//	holding      lease.go, state.go, status.go, deadline.go, suspend.go
//	renewing     renewer.go, renewal_batch.go, refresh.go
//	cleaning up  tracker.go, orphans.go, lockdelay.go
//
// The files of the lower layer (API):
//
//	calls        api.go, api_acquire.go, calls.go, admin.go, watch.go, event_stream.go, ending.go
//	attempts     request.go, retry.go, hedge.go, send.go, response.go, batch.go, longwait.go, waitcheck.go
//	servers      servers.go, members.go, spares.go, gateway.go, cluster_pin.go, poll.go
//	connections  dialer.go, resolver.go, connlimit.go
//
// Both layers use config.go, errors.go, cause.go and slots.go. A few helper methods of API are in
// renewal_batch.go and refresh.go.
