package client

import (
	"context"
	"math/rand/v2"
	"time"
)

// The backoff after a round in which no server could serve grows from minBackoff to
// maxBackoff: short enough to find a new leader soon after its election. What a server
// says in Retry-After is the usual length of an election, and to wait for all of it each
// time would double the gap that a failover makes.
const (
	minBackoff = 20 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
)

// backoff returns the pause before the next round. Half of it is jitter, so that clients do
// not come back all at once.
func backoff(round int) time.Duration { return backoffWith(round, rand.Float64()) }

func backoffWith(round int, jitter float64) time.Duration {
	d := min(minBackoff<<min(round, 10), maxBackoff)
	return time.Duration(float64(d) * (1 + jitter) / 2)
}

// sleep returns false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// pauses are the backoffs of one call. The one in which another call finds a new leader ends
// early: the cluster recognises a retry only until the others have ended 1,024 more grants. That
// happens once, or a leader that is known by two names could keep the call from ever pausing.
type pauses struct{ newLeader <-chan struct{} }

// after waits before the next round. It returns false if ctx ended first.
func (p *pauses) after(ctx context.Context, round int) bool {
	select {
	case <-time.After(backoff(round)):
	case <-p.newLeader:
		p.newLeader = nil
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
