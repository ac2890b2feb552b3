package raftfix

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestBacklog_LargeEntriesWaitForTheStateMachine(t *testing.T) {
	const last = 1000
	for size, wantWait := range map[int]bool{100: false, 64 << 10: true} {
		run(t, func(t *testing.T, f *fixture) {
			var awaited atomic.Uint64
			caughtUp := make(chan struct{})
			f.shim.cfg.AwaitApplied = func(_ context.Context, index uint64) error {
				awaited.Store(index)
				<-caughtUp
				return nil
			}
			log, data := entries(2, 2, last), make([]byte, size)
			for _, entry := range log {
				entry.Data = data
			}
			responses := make(chan raft.RPCResponse, 1)
			f.shim.deliver(raft.RPC{RespChan: responses, Command: &raft.AppendEntriesRequest{
				RPCHeader: header("n2"), Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: log, LeaderCommitIndex: last,
			}})
			synctest.Wait()
			if waits := f.raft.AppliedIndex() < last; waits != wantWait || awaited.Load() > backlogBytes/uint64(size) {
				t.Errorf("entries of %d bytes: Raft has queued entries up to %d and waits for entry %d to be applied, want waiting = %v", size, f.raft.AppliedIndex(), awaited.Load(), wantWait)
			}
			close(caughtUp)
			<-responses
			if got := f.raft.AppliedIndex(); got != last {
				t.Errorf("entries of %d bytes: Raft has queued up to %d in the end, want %d", size, got, last)
			}
		})
	}
}
