// Package conformance checks whether a leasehold client, in any language, follows the rules that
// make a lease safe. docs/use/write-a-client.md describes it for the authors of clients.
//
// Each scenario runs as a trial, with processes of its own:
//
//	            JSON lines               HTTP             HTTP
//	trial ◀──────────────────▶ driver ◀───────▶ network ◀──────▶ three nodes
//	  │                      (uses the          (one proxy            ▲
//	  │                       client)            per node)            │
//	  └───────────── reads the true state, acts as a rival ───────────┘
//
// The network records the client's requests, and can delay, drop or forge responses. The trial can
// also kill and pause the nodes and the driver.
//
// A scenario checks the order of events rather than their speed. For example, it waits until the
// cluster has granted a lease to a rival, and only then asks the driver for the state of its own
// grant. Any reply other than "lost" proves that there were two holders, however slow the machine.
//
// Some checks do need a deadline. A trial is inconclusive if the client has missed a deadline while
// the machine stalled, or if the trial itself has missed the moment at which a mistake shows.
//
// A failure has a message for the client's author. The checker of the lease client exercise writes
// its own explanation instead, from the [Violation] and the [Evidence]. It also runs the stricter
// scenarios in tables.go.
//
// Start at scenarios.go, which lists the scenarios, and read one of them in holding.go.
package conformance
