package raftfix

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// An asynchronous call of the library returns a future, which is resolved when the operation ends.
// The only way to wait for a future is to block in its Error method, and the library never resolves
// a future that is in one of its queues when it shuts down.
//
// So futures are awaited on goroutines of their own, which callers can abandon, and Raft is shut
// down only after these goroutines have ended. They end soon: without a network a leader steps
// down, and a follower rejects what is queued.
//
// If Raft's main goroutine has exited because the disk failed, a queued future is never resolved.
// The goroutine that waits for it remains until the process exits, which happens soon after such a
// failure.

// drainTimeout is how long Shutdown waits for futures. It exceeds the time after which a write to
// the disk counts as hung.
const drainTimeout = 15 * time.Second

// futures counts the goroutines that wait for futures.
type futures struct {
	mu      sync.Mutex // guards the fields below
	waiting int
	drained chan struct{} // nil until Shutdown; closed when waiting has reached 0
}

// Go runs f, which creates futures and waits for them, on a new goroutine. It returns false and does
// nothing if Raft is shutting down.
func (s *Shim) Go(f func()) bool {
	fs := &s.futures
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.drained != nil {
		return false
	}
	fs.waiting++
	go func() {
		defer fs.done()
		f()
	}()
	return true
}

func (fs *futures) done() {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.waiting--; fs.waiting == 0 && fs.drained != nil {
		close(fs.drained)
	}
}

// Await calls start and returns the error of its future. It returns earlier with the cause of ctx,
// or with raft.ErrRaftShutdown when the shim closes; the operation may then still take effect.
func (s *Shim) Await(ctx context.Context, start func() raft.Future) error {
	result := make(chan error, 1)
	if !s.Go(func() { result <- start().Error() }) {
		return raft.ErrRaftShutdown
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.closing.Done():
		return raft.ErrRaftShutdown
	}
}

// drainFutures refuses new futures, and waits for the existing futures to be resolved.
func (s *Shim) drainFutures() {
	fs := &s.futures
	fs.mu.Lock()
	if fs.drained == nil {
		fs.drained = make(chan struct{})
		if fs.waiting == 0 {
			close(fs.drained)
		}
	}
	fs.mu.Unlock()
	for {
		select {
		case <-fs.drained:
			return
		case <-time.After(drainTimeout):
			if s.cfg.Hung() == nil {
				return
			}
		}
	}
}
