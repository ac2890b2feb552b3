// Package wire defines the JSON bodies of the HTTP API, which the server and its clients share.
// Durations are integer milliseconds, in fields whose names end in _ms. Wall-clock times are RFC
// 3339 strings and are meant only for people to read.
//
// A request body is named after its endpoint, as in [AcquireRequest]. Three response types are used
// by many endpoints: a [Grant] is what the holder of a lease receives, a [Lease] is what any reader
// sees, and a [Problem] says why a request failed. Start reading at lease.go.
package wire
