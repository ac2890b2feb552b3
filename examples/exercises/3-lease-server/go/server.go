package main

import (
	"time"

	"github.com/hashicorp/raft"
)

// server handles the requests of clients. Its methods are called concurrently, on the leader and on
// the followers. http.go defines grant and the errors that they return.
type server struct {
	raft  *raft.Raft
	table *table
}

func newServer(r *raft.Raft, t *table) *server {
	return &server{raft: r, table: t}
}

// acquire grants a free lease to holder. It returns errHeld if the lease is held.
func (s *server) acquire(name, holder string, ttl time.Duration) (grant, error) {
	// TODO (stage grant): encode a command, pass it to s.raft.Apply, and wait for its result.
	// TODO (stages redirect and unknown): turn Raft's errors into a redirectError, errNoLeader or
	// errUnknown. The other three methods need the same code.
	return grant{}, errTODO
}

// renew restarts the TTL of a grant, and returns the grant. It returns errLost if token is not the
// token of the current grant, and errNotHolder if that grant belongs to another holder.
func (s *server) renew(name, holder string, token uint64) (grant, error) {
	// TODO (stage grant)
	return grant{}, errTODO
}

// release ends a grant. It returns the same errors as renew.
func (s *server) release(name, holder string, token uint64) error {
	// TODO (stage grant)
	return errTODO
}

// get returns the current grant of a lease, or the zero grant if the lease is free.
func (s *server) get(name string) (grant, error) {
	// TODO (stage grant): read the table.
	// TODO (stage reads): make sure that the result is never out of date.
	return grant{}, errTODO
}

// expireLeases ends the grants that were not renewed in time. Every node calls it once at startup,
// on a goroutine of its own, and it may run forever.
func (s *server) expireLeases() {
	// TODO (stages expiry, replay, race and failover)
}
