package torture_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/internal/process"
)

// Whichever signal ends "leasehold torture", none of its node processes keeps running.
func TestTorture_LeavesNothingRunning(t *testing.T) {
	for _, how := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGKILL, syscall.SIGABRT} {
		t.Run(how.String(), func(t *testing.T) {
			t.Parallel()
			out := filepath.Join(t.TempDir(), "run")
			cmd := leasehold(t, "torture", "--seed", "3", "--nodes", "5", "--faults", "pause", "--out", out)
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			var nodes []int
			within(t, 30*time.Second, "five running nodes and a recorded history", func() bool {
				nodes = childrenOf(cmd.Process.Pid)
				info, err := os.Stat(filepath.Join(out, "history.jsonl"))
				return len(nodes) == 5 && err == nil && info.Size() > 0
			})
			_ = cmd.Process.Signal(how)
			checkEnd(t, cmd, how)
			within(t, 5*time.Second, "all nodes to exit", func() bool {
				for _, pid := range nodes {
					if s, exists := process.StatOf(pid); exists && s.State != "Z" {
						return false
					}
				}
				return true
			})
		})
	}
}

// checkEnd checks that the command exits because of the signal, and not with the exit code of a
// verdict.
func checkEnd(t *testing.T, cmd *exec.Cmd, how syscall.Signal) {
	t.Helper()
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case <-ended:
	case <-time.After(30 * time.Second):
		_ = cmd.Process.Kill()
		t.Errorf("the command still runs 30s after the signal %v", how)
		<-ended
	}
	// The command must die from the signal itself, so that a calling shell script stops too. The
	// exception is SIGABRT, which the Go runtime handles by exiting with its own code.
	status := cmd.ProcessState.Sys().(syscall.WaitStatus)
	if status.Signal() != how && !(how == syscall.SIGABRT && status.ExitStatus() > 2) {
		t.Errorf("after the signal %v, the command ended with %v, want it to be killed by that signal", how, cmd.ProcessState)
	}
}

func within(t *testing.T, atMost time.Duration, what string, reached func() bool) {
	t.Helper()
	deadline := time.After(atMost)
	for !reached() {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-deadline:
			t.Fatalf("timed out waiting for %s after %v", what, atMost)
		}
	}
}

// childrenOf lists the processes that a process has started.
func childrenOf(parent int) (pids []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", parent))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for _, field := range strings.Fields(string(text)) {
			var pid int
			if _, err := fmt.Sscan(field, &pid); err == nil {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}
