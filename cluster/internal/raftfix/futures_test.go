package raftfix

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestShutdown_ResolvesQueuedFutures(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.machine.stall = make(chan struct{})
		f.lead()
		const queued = 20
		results := make(chan error, queued)
		for range queued {
			f.shim.Go(func() { results <- f.raft.Apply(nil, 0).Error() })
			synctest.Wait() // each entry waits for the state machine in a batch of its own
		}
		time.AfterFunc(time.Second, func() { close(f.machine.stall) })
		f.must(f.shim.Shutdown())
		if len(results) != queued {
			t.Errorf("%d of %d futures were resolved", len(results), queued)
		}
		if err := f.shim.Await(t.Context(), func() raft.Future { return f.raft.Apply(nil, 0) }); !errors.Is(err, raft.ErrRaftShutdown) {
			t.Errorf("after the shutdown: got %v, want %v", err, raft.ErrRaftShutdown)
		}
	})
}

func TestAwait_EndsWithItsContext(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.lead()
		f.network.Isolate("n2:1")
		ctx, cancel := context.WithTimeout(t.Context(), timeout/5)
		defer cancel()
		if err := f.shim.Await(ctx, func() raft.Future { return f.raft.Apply(nil, 0) }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Await returned %v, want %v", err, context.DeadlineExceeded)
		}
	})
}
