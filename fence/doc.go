// Package fence lets a resource refuse writes from a client that has lost its lease. It runs in the
// resource that the lease protects, and it needs only the fencing tokens, not a connection to
// leasehold.
//
// A holder that was paused can resume and write while it still believes that it holds the lease.
// Neither the holder nor the lease service can prevent this, but the resource can. Each time the
// service grants the lease, it gives the new holder a higher number, the fencing token. The holder
// sends its token with each read and write, and the resource refuses any token that is lower than
// the highest token it has seen.
//
// Start with [Guard.Do] in guard.go. [Middleware] provides the same protection for HTTP handlers.
// The package uses these terms:
//
//   - A resource is anything that two holders must not write concurrently. A string identifies it.
//   - A token is the fencing token of a grant.
//   - The mark (high-water mark) of a resource is the highest token that it has seen.
//   - A token is stale if it is lower than the mark. An older write is a write with a lower token.
//   - A [Guard] keeps the marks of many resources.
//
// # Checking before writing is not enough
//
// If the check and the write are separate steps, a writer can be paused between them:
//
//	token 33                   resource                    token 34
//	check 33 ────────────────▶ 33 ≥ 33: accepted
//	  │ (paused)               34 ≥ 33: accepted ◀───────── check 34
//	  │                        value := "by 34" ◀────────── write
//	write ───────────────────▶ value := "by 33"             (the newer value is lost)
//
// Both checks were correct when they ran. The resource must also ensure that no newer write happens
// between a check and the end of the checked write. [Guard.Do] and [Middleware] guarantee this for
// all writes that pass through one process:
//
//	token 33                   resource                    token 34
//	Do 33 ───────────────────▶ 33 ≥ 33: accepted
//	  │ (paused)               34 ≥ 33: mark := 34 ◀─────── Do 34
//	  │                        new writes with 33 are refused   │ waits for the
//	write ───────────────────▶ value := "by 33"                 │ older write
//	done ────────────────────▶ no older write in progress ────▶ │ to finish
//	                           value := "by 34" ◀────────── write
//
// Writes with the same token may run concurrently, because they come from one holder, which is
// responsible for their order. A newer token cancels the contexts of older writes, so that a holder
// that was paused during a write does not block its successor.
//
// # Reads need the token too
//
// A resource accepts the former holder's writes until it sees a higher token. If the new holder
// reads without its token, the former holder can write after that read, and the new holder then
// overwrites the update. So pass a holder's reads through [Guard.Do] or [Middleware] too. Everything
// that this package says about a write also applies to such a read.
//
// A mark must also last as long as the data, or a restart would let the former holder write again. A
// Guard therefore stores each new token before the read or write begins. [OpenGuard] returns a guard that
// stores the marks in a directory.
//
// # Limitations
//
// All access to a resource must pass through one [Guard], and so through one process. If the data is in a
// database, use package sqlfence, which updates the mark in the same transaction as the data.
//
// A write must be complete when the function or handler returns. A write that continues in another
// goroutine, for example under an http.TimeoutHandler inside the middleware, is not protected.
//
// Tokens from different clusters are not comparable, because the tokens of a new cluster start
// again from the beginning. A client therefore sends the cluster ID with the token, and a resource
// can pin the cluster, which means that it accepts only one cluster ID ([Config.ClusterID]).
//
// Any client that can send a token can send the highest possible token and lock out all other
// clients. Fencing protects against delayed writers, not against malicious ones.
package fence
