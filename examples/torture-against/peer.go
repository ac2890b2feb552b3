package main

import (
	"context"
	"fmt"
	"time"
)

// Peer is a lock service under test. Its methods return an error only if the outcome of the call is
// unknown.
type Peer interface {
	// Acquire requests a lease without waiting. ok is false if the lease is held.
	Acquire(ctx context.Context, name, holder string, ttl time.Duration) (g Grant, ok bool, err error)
	// Renew restarts the TTL of a grant. ok is false if the grant has ended.
	Renew(ctx context.Context, g Grant) (ok bool, err error)
	// Release ends a grant. ok is false if the grant had already ended.
	Release(ctx context.Context, g Grant) (ok bool, err error)
	// Get returns the holder of a lease. The token is 0 if the lease is free.
	Get(ctx context.Context, name string) (holder string, token uint64, err error)
	Close() error
}

// Grant is one period during which a client holds a lease.
type Grant struct {
	Name, Holder string
	Token        uint64
	TTL          time.Duration // the TTL that the service granted
	lease        int64         // ID of the etcd lease
}

// open connects to a peer.
func open(peer, endpoint string) (Peer, error) {
	switch peer {
	case "etcd":
		return openEtcd(endpoint)
	case "redis":
		return openRedis(endpoint), nil
	}
	return nil, fmt.Errorf("unknown peer %q: must be etcd or redis", peer)
}
