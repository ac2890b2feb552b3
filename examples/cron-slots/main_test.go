package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/examples/child"
)

// TestMain is also the entry point of the replica processes that the tests start.
func TestMain(m *testing.M) {
	if child.IsThis() {
		main()
		return
	}
	os.Exit(m.Run())
}

// shortDemo contains the settings for a demonstration that finishes quickly.
var shortDemo = settings{
	schedule: schedule{every: 400 * time.Millisecond, count: 24},
	work:     120 * time.Millisecond, ttl: time.Second, replicas: 10, kills: 3, pauses: 1,
}

// Ten replicas run as processes, and some are killed or paused in the middle of a job. Each slot must
// have exactly one result, from the replica that began it last. The late write of a paused replica must
// be refused.
func TestDemonstrate_CompletesEachSlotOnce(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	var out bytes.Buffer
	r, err := demonstrate(t.Context(), shortDemo, &out)
	if err != nil {
		t.Fatalf("demonstrate failed: %v; output:\n%s", err, out.String())
	}
	r.print(&out)
	t.Log("\n" + out.String())
	if err := r.verdict(); err != nil { // this includes that every fault had an effect
		t.Error(err)
	}
	sum := r.sum()
	if sum.once != shortDemo.schedule.count || sum.overtaken > 0 {
		t.Errorf("of %d slots %d are done once, %d missed, %d done twice, %d by a replaced replica; want all done once",
			shortDemo.schedule.count, sum.once, sum.missed, sum.twice, sum.overtaken)
	}
	if sum.again < shortDemo.kills+shortDemo.pauses || sum.refused < shortDemo.pauses {
		t.Errorf("%d slots were begun again and %d late writes refused, after %d kills and %d pauses; want a new attempt per fault and a refusal per pause",
			sum.again, sum.refused, shortDemo.kills, shortDemo.pauses)
	}
	checkOrder(t, r)
	checkCleanedUp(t, r.pids, temporary)
	if want := shortDemo.replicas + shortDemo.kills; len(r.pids) < want {
		t.Errorf("there were %d processes, want %d or more", len(r.pids), want)
	}
}

// checkOrder checks that the slots were completed in the order of their tokens, and that no slot was
// reported as done twice.
func checkOrder(t *testing.T, r report) {
	t.Helper()
	var before uint64
	for _, o := range r.outcomes {
		reports := 0
		for _, e := range r.events {
			if e.Kind == done && e.Slot == o.slot.String() {
				reports++
			}
		}
		if reports > 1 || o.token < before || o.token == 0 {
			t.Errorf("slot %v was reported as done %d times, with token %d after %d; want at most once and no lower token", o.slot, reports, o.token, before)
		}
		before = o.token
	}
}

// checkCleanedUp checks that the processes have exited and that the directory is empty.
func checkCleanedUp(t *testing.T, pids []int, dir string) {
	t.Helper()
	for _, pid := range pids {
		if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
			t.Errorf("process %d still exists: signal 0 returned %v, want ESRCH", pid, err)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) > 0 {
		t.Errorf("the files %v were not removed", left)
	}
}

// Ctrl-C during the demonstration leaves no processes and no files behind.
func TestDemonstrate_CleansUpWhenInterrupted(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	s := shortDemo
	s.replicas, s.schedule.count = 3, 1000
	out := interruptAt{text: "pause ", interrupt: interrupt} // interrupt while a replica is paused
	r, err := demonstrate(ctx, s, &out)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("demonstrate = %v, want context.Canceled", err)
	}
	if len(r.pids) < s.replicas {
		t.Errorf("there were the processes %v, want %d or more", r.pids, s.replicas)
	}
	checkCleanedUp(t, r.pids, temporary)
}

// interruptAt is a writer that calls interrupt when the output contains text.
type interruptAt struct {
	text      string
	interrupt func()
}

var _ io.Writer = (*interruptAt)(nil)

func (w *interruptAt) Write(p []byte) (int, error) {
	if strings.Contains(string(p), w.text) {
		w.interrupt()
	}
	return len(p), nil
}
