//go:build unix

package supervise

import (
	"io"
	"os"
	"os/exec"
	"testing"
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
