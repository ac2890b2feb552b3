package raftfix

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// A pipeline would bypass send.go. The test passes a route, because the dial of a plain address fails
// even if pipelining is on.
func TestShim_RefusesToOpenAPipeline(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.lead()
		pipeline, err := f.shim.AppendEntriesPipeline("n2", Route("n2", addressOf("n2")))
		if err == nil {
			defer pipeline.Close()
		}
		if want := raft.ErrPipelineReplicationNotSupported; !errors.Is(err, want) {
			t.Errorf("opening a pipeline to n2 returned the error %v, want %v", err, want)
		}
	})
}
