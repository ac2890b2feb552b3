//go:build unix

package supervise

import (
	"io"
	"os"
	"os/exec"
	"testing"
	"time"
)

// During a grace period, another process of the job can get the process ID that the command had. The
// guard must not report that process's exit as a second end of the command.
func TestGuard_ReportsTheEndOfTheCommandOnce(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	g := &guard{command: exec.Command("true"), reports: w, ended: make(chan struct{}), empty: make(chan struct{})}
	close(g.ended)
	if err := g.command.Start(); err != nil {
		t.Fatal(err)
	}
	g.reap()
	closeAll(w)
	if reports, _ := io.ReadAll(r); len(reports) > 0 {
		t.Errorf("the guard has reported %q, want nothing", reports)
	}
}

// A guard that was paused before it started the command finds deadlines in its pipe that have passed.
func TestGuard_StartsTheCommandOnlyUnderAFutureDeadline(t *testing.T) {
	past, future := bootTime(), bootTime()+time.Hour
	for _, tc := range []struct {
		name      string
		deadlines []time.Duration
		want      time.Duration
		starts    bool
	}{
		{"the lease was lost", []time.Duration{past}, 0, false},
		{"the lease was renewed", []time.Duration{past, future}, future, true},
	} {
		orders := make(chan message, len(tc.deadlines))
		for _, deadline := range tc.deadlines {
			orders <- message{word: orderUntil, number: int64(deadline)}
		}
		close(orders)
		if got, starts := futureDeadline(orders); got != tc.want || starts != tc.starts {
			t.Errorf("%s: futureDeadline returned %v, %t; want %v, %t", tc.name, got, starts, tc.want, tc.starts)
		}
	}
}
