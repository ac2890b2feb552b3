// Package check checks the history of a run: did the cluster keep its guarantees while faults were
// injected? The history includes times, so the package also detects leases that expired too early
// or too late.
//
//	              ┌─ Merge ── log ── replay ──▶ the result of each entry, and the
//	              │                            state of each lease at each index
//	history ──────┤                              │            │
//	              │                              ▼            ▼
//	              ├─ operations ─────────────▶ join         rules: a second, simpler
//	              │     │                        │          model of the lease table
//	              │     └─▶ placement ─────┐     │            │
//	              │         of indexes     ▼     ▼            ▼
//	              └─ samples, faults ───▶ properties P1 … P22, each ok, violated,
//	                                        │       inconclusive or not checked
//	                         evidence ──▶   ▼
//	                                      verdict: holds 0 · violated 1 · inconclusive 2
//
// Start reading at check.go, which lists the properties and defines [Check]. The main types are:
//
//   - A [Property] is one guarantee and its check. Each file covers one property, or a few related
//     properties.
//   - A [Violation] describes what went wrong, with the operations and log entries that prove it.
//   - [Evidence] counts the events that show that the faults had an effect.
//   - A [Report] contains all results and the verdict.
//
// # Two sources
//
// The log is the more complete source. It shows when leases ended, and the outcome of calls that
// got no response. But the log comes from the system under test. Therefore P3, P4, P5b, P6, P8 to
// P11 and P16 are also checked using only the responses. Those checks work on a history without a
// log, such as a history of etcd or Redis. Such a system must issue increasing tokens; if it has no
// tokens, its adapter numbers the grants.
//
// The replay could also be wrong, because it uses the cluster's own state machine, so a bug there
// would affect both alike. rules.go therefore checks each step against an independent model.
//
// # Time
//
// The check never reads a node's clock. It derives the earliest and the latest possible time of
// each log entry from the clients' requests and responses (placement.go), and resolves any doubt in
// favor of the cluster. An expiry that is reported as early or late therefore really was early or
// late. An error can go unnoticed only if it is smaller than the latency of the surrounding
// responses. Clock rates may differ by [Params].ClockMargin.
//
// # Porcupine
//
// P5 and P5b use Porcupine to search for a linearization of the calls on each lease and its slots.
// With the log, all outcomes are known and the search is fast. Without the log, a lease may expire
// at any moment. The model then treats a lease as expired once a client has observed that, so it
// never has to guess (model.go). A request with an unknown outcome that appears in no response may
// have been granted at any time after it was sent, so refusals that it could explain are not
// violations.
//
// A search that times out makes the verdict inconclusive. The timeout uses real time, so do not
// call [Check] inside a synctest bubble.
//
// # What is not checked
//
//   - Lists of leases, and whether a lookup by request ID is right to report "queued" or "ended".
//   - Delays of expiries and queues while faults are active. P9 starts counting when the last fault
//     has ended.
//   - P17, unless the history records when each renewal reached the leader. Only the simulation
//     records that.
//   - The senders of Raft messages, except in the simulation. In other runs, P2 relies on the log
//     and on the role that each node reports.
//   - Linearizability across registers. P14 compares their responses with the log, and P6 checks the
//     order of their tokens.
//   - Whether clients that do not use package client are right to believe that they hold a lease.
//     Their beliefs are only measured.
package check
