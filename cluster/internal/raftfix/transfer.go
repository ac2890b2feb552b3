package raftfix

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// confirmationPoll is the interval at which poll checks its condition.
const confirmationPoll = 2 * time.Millisecond

// ErrNotCaughtUp is the error of a transfer that was not started, because the successor did not
// confirm the leader's last entry.
var ErrNotCaughtUp = errors.New("the successor has not confirmed the last entry")

var (
	errTimeoutNowLate = errors.New("no response to TimeoutNow within an election timeout")
	errOtherLeader    = errors.New("the sender is no longer the leader")
)

// AwaitConfirmation chooses the successor for a leadership transfer. It returns the first of the
// given servers that is eligible and sends a new confirmation (see [Shim.Confirmed]) of all entries
// that were committed before the call. It returns false if ctx ends first.
//
// The library chooses a successor by its next index, however outdated that index is, so it may
// choose a crashed node. The thesis (section 3.10) leaves the choice open, and any choice is safe.
func (s *Shim) AwaitConfirmation(ctx context.Context, candidates []raft.Server, eligible func(raft.Server) bool) (raft.Server, bool) {
	committed := s.raft.Load().CommitIndex()
	before := make(map[raft.ServerID]follower, len(candidates))
	for _, c := range candidates {
		before[c.ID] = s.follower(c.ID)
	}
	found := -1
	poll(ctx, func() bool {
		found = slices.IndexFunc(candidates, func(c raft.Server) bool {
			now, old := s.follower(c.ID), before[c.ID]
			return now.confirmed >= committed && (now.confirmed > old.confirmed || now.sentAt.After(old.sentAt)) && eligible(c)
		})
		return found >= 0
	})
	if found < 0 {
		return raft.Server{}, false
	}
	return candidates[found], true
}

// Transfer waits until the successor has confirmed the last entry, and then has Raft transfer
// leadership to it. The caller must have stopped proposing entries. ctx limits only the wait for
// the confirmation. Once the transfer has begun, Transfer returns early only if the channel failed
// is closed or the shim closes.
//
// The library refuses all entries while a transfer is in progress. To bring the successor up to
// date, it sends on a channel that only the successor's replication goroutine reads. If that
// goroutine is busy, a second transfer blocks in the send; if the term then ends, the transfer
// stays in progress until the process exits. In the thesis (section 3.10) a transfer is aborted
// after an election timeout. The library does not use the channel for a successor that has the last
// entry, and it is safe to delay or skip a transfer.
func (s *Shim) Transfer(ctx context.Context, to raft.Server, failed <-chan struct{}) error {
	r := s.raft.Load()
	caughtUp := func() bool {
		index, _ := s.Confirmed(to.ID)
		return index >= r.LastIndex()
	}
	if ctx.Err() != nil || !poll(ctx, caughtUp) {
		return ErrNotCaughtUp
	}
	running, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	go func() {
		select {
		case <-failed:
			cancel(raft.ErrRaftShutdown)
		case <-running.Done():
		}
	}()
	return s.Await(running, func() raft.Future { return r.LeadershipTransferToServer(to.ID, to.Address) })
}

// TimeoutNow implements raft.Transport. The request carries no term, so its receiver cannot tell
// that it is outdated, and only a leader may send it.
//
// The library reports that a transfer has timed out after an election timeout, but it refuses entries
// until this call returns. In the thesis (section 3.10) the leader resumes after an election
// timeout. So the call returns by then, which to Raft is a lost response.
func (s *Shim) TimeoutNow(id raft.ServerID, address raft.ServerAddress, request *raft.TimeoutNowRequest, response *raft.TimeoutNowResponse) error {
	term := s.role().term
	var received raft.TimeoutNowResponse // the call may outlive this method
	result := make(chan error, 1)
	go func() {
		result <- s.callWithRetries(raft.Leader, term, func() error {
			return s.NetworkTransport.TimeoutNow(id, Route(id, address), request, &received)
		})
	}()
	timer := time.NewTimer(s.cfg.ElectionTimeout)
	defer timer.Stop()
	select {
	case err := <-result:
		*response = received
		return err
	case <-timer.C:
		return errTimeoutNowLate
	}
}

// checkTimeoutNow returns an error if this node must refuse a TimeoutNow, which is always safe.
//
// The library obeys every TimeoutNow, so a request that a partition has delayed would depose the next
// leader. A withdrawn node requests no votes, so it would depose its leader without replacing it.
func (s *Shim) checkTimeoutNow(request *raft.TimeoutNowRequest) error {
	if _, leader := s.raft.Load().LeaderWithID(); leader != "" && leader != raft.ServerID(request.ID) {
		return errOtherLeader
	}
	return s.cfg.Withdrawn()
}

// poll reports whether done became true before ctx ended.
func poll(ctx context.Context, done func() bool) bool {
	tick := time.NewTicker(confirmationPoll)
	defer tick.Stop()
	for !done() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}
