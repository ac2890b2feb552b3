package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

var threeNodes = ports{base: 20000, nodes: 3}

func TestStart_ReportsOutputOfNodeThatEnds(t *testing.T) {
	dir := t.TempDir()
	ctx, c := start(t.Context(), fake{script: "echo the jar is missing; exit 3"}, threeNodes, dir)
	select {
	case <-ctx.Done():
	case <-time.After(10 * time.Second):
		t.Error("the exit was not noticed within 10 s")
	}
	c.stop()
	if cause := context.Cause(ctx); !strings.Contains(cause.Error(), "the jar is missing") {
		t.Errorf("the cause is %v", cause)
	}
	if left, err := os.ReadDir(dir); len(left) > 0 || err != nil {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestStop_EndsRestartedAndFrozenNodes(t *testing.T) {
	ctx, c := start(t.Context(), fake{script: "exec sleep 60"}, threeNodes, t.TempDir())
	defer c.stop()
	crashed := c.processes[0]
	if err := errors.Join(c.crash(0), c.startNode(0), c.freeze(1), c.resume(1), c.freeze(2)); err != nil {
		t.Fatal(err)
	}
	if ctx.Err() != nil {
		t.Fatalf("an injected fault ended the cluster: %v", context.Cause(ctx))
	}
	c.stop()
	for _, p := range append(slices.Clone(c.processes), crashed) {
		if err := syscall.Kill(p.PID(), 0); !errors.Is(err, syscall.ESRCH) {
			t.Errorf("process %d is left: %v", p.PID(), err)
		}
	}
}
