package main

// This is the file that you write. ../README.md has the rules, and api.go has Post and the types.

import "time"

// Client acquires leases from one cluster.
type Client struct {
	servers []string      // the nodes, as host:port
	holder  string        // the name under which this client holds leases
	timeout time.Duration // limits an Acquire or a Release with all its retries
}

// NewClient returns a client. It sends no request.
func NewClient(servers []string, holder string, timeout time.Duration) *Client {
	return &Client{servers: servers, holder: holder, timeout: timeout}
}

// Lease is one grant of a lease. The program calls its methods while your renewal goroutine runs,
// so guard the fields that change with a mutex.
type Lease struct {
	Token uint64
	// TODO: add the fields that you need.
}

// Acquire acquires a lease, and keeps renewing it in the background. If the lease is lost later,
// the client calls onLost once, with the reason. The error is an *Error.
func (c *Client) Acquire(name string, ttl time.Duration, onLost func(reason string)) (*Lease, error) {
	// TODO (stage acquire): send the acquire with Post, follow a redirect, and report a refusal.
	// TODO (stage renew): start a goroutine that renews the lease, and that calls onLost after a 410.
	// TODO (stage safety): give the lease a deadline, and call onLost when the deadline passes.
	// TODO (stage failover): retry all three calls at the other nodes.
	return nil, &Error{Kind: LeaseholdError, Message: "Acquire is not written yet"}
}

// State returns what the program may assume about the lease now. It sends no request.
func (l *Lease) State() State {
	// TODO (stage acquire): return Released after Release.
	// TODO (stage renew): return Lost after a 410.
	// TODO (stage safety): compute Held, Uncertain and Lost from the clock.
	return Held
}

// Release stops the renewals and gives the lease back. The program may call it twice, or after a
// loss. The error is an *Error.
func (l *Lease) Release() error {
	// TODO (stage acquire): send the release.
	return &Error{Kind: LeaseholdError, Message: "Release is not written yet"}
}
