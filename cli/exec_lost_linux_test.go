package cli

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/supervise/proctree"
)

// stubborn contains shell scripts that a single SIGTERM to the shell does not end completely.
var stubborn = map[string]string{
	"waits for a child": "sleep 100 & echo up; wait",
	"ignores TERM":      "trap '' TERM; sleep 100 & echo up; while :; do sleep 0.02; done",
	"stopped":           "echo up; kill -STOP $$; sleep 100",
}

// If exec cannot renew the lease, all processes of the job must have exited before the server could
// grant the lease to another client.
func TestExec_ServerDown_KillsTheJobWithinTheTTL(t *testing.T) {
	t.Parallel()
	for name, script := range stubborn {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSingleNode(t)
			const ttl = 3 * time.Second
			p := launch(t, s.address, "exec", "--ttl", ttl.String(), "a", "--", "sh", "-c", script)
			p.line(t)
			s.stop(t)
			p.expectJobEnds(t, time.Now().Add(ttl)) // the server has stopped, so the last renewal was before now
			if code := p.code(t); code != exitLost {
				t.Errorf("exit code %d, want %d", code, exitLost)
			}
		})
	}
}

// Another client can acquire a revoked lease immediately. Exec notices the revoke at its next
// renewal, so the job ends within one TTL.
func TestExec_Revoked_KillsTheJobWithinTheTTL(t *testing.T) {
	t.Parallel()
	for name, script := range stubborn {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSingleNode(t)
			const ttl = 3 * time.Second
			p := launch(t, s.address, "exec", "--ttl", ttl.String(), "a", "--", "sh", "-c", script)
			p.line(t)
			if _, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: "a", Token: s.lease(t, "a").Token, Reason: "test"}); err != nil {
				t.Fatal(err)
			}
			p.expectJobEnds(t, time.Now().Add(ttl))
			if code := p.code(t); code != exitLost || !strings.Contains(p.stderr.String(), "revoked") {
				t.Errorf("got exit code %d and stderr %q, want %d and a report of the revoke", code, p.stderr.String(), exitLost)
			}
		})
	}
}

// If exec itself is killed, the job ends without waiting for the TTL. If exec is paused, the job
// ends before the lease can expire.
func TestExec_KilledOrPaused_JobEnds(t *testing.T) {
	t.Parallel()
	for name, script := range stubborn {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSingleNode(t)
			const ttl = 3 * time.Second
			p := launch(t, s.address, "exec", "--ttl", "1h", "a", "--", "sh", "-c", script)
			p.line(t)
			p.signal(t, syscall.SIGKILL)
			p.allGone(t, time.Now().Add(ttl))

			p = launch(t, s.address, "exec", "--ttl", ttl.String(), "b", "--", "sh", "-c", script)
			p.line(t)
			p.signal(t, syscall.SIGSTOP)
			p.expectJobEnds(t, time.Now().Add(ttl))
			p.signal(t, syscall.SIGCONT)
			if code := p.code(t); code != exitLost {
				t.Errorf("exit code %d, want %d", code, exitLost)
			}
			p.allGone(t, soon())
		})
	}
}

// During a long wait, exec and elect report that no server responds.
func TestExec_NoServer_ReportsThatItIsStillTrying(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"exec --wait 1m", "elect"} {
		p := launch(t, unusedAddress(t), strings.Fields(args+" --timeout 100ms a -- true")...)
		for late := time.After(testTimeout); !strings.Contains(p.stderr.String(), "still trying"); {
			select {
			case <-late:
				t.Fatalf("%s printed %q, want a message that it is still trying", args, p.stderr.String())
			case <-time.After(10 * time.Millisecond):
			}
		}
		p.signal(t, syscall.SIGTERM)
		if code := p.code(t); code != 128+15 {
			t.Errorf("%s: exit code %d, want %d", args, code, 128+15)
		}
	}
}

// The command kills its parent, the guard, possibly before the guard has reported the start. Exec
// must assume that the command has run, report the kill and release the lease.
func TestExec_GuardKilledRightAfterTheStart(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	rounds := 20
	if testing.Short() {
		rounds = 6
	}
	for range rounds {
		p := launch(t, s.address, "exec", "a", "--", "sh", "-c", "kill -KILL $PPID; sleep 5")
		if code := p.code(t); code != 128+9 {
			t.Fatalf("exit code %d, want %d; stderr %q", code, 128+9, p.stderr.String())
		}
	}
	s.wasReleased(t, "a")
}

// A paused process cannot handle SIGTERM. Exec must therefore resume the command, and also the
// monitor and the guard, which forward the signal.
func TestExec_TERM_ResumesPausedProcesses(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	for _, who := range []string{"command", "guard", "monitor", "all"} {
		p := launch(t, s.address, "exec", "--ttl", "1h", "a", "--", "sh", "-c", "echo up; sleep 100")
		p.line(t)
		pids := proctree.Descendants(p.cmd.Process.Pid)
		if len(pids) < 3 {
			t.Fatalf("exec has the descendants %v, want a monitor, a guard and a command", pids)
		}
		switch who {
		case "monitor":
			pids = pids[:1]
		case "guard":
			pids = pids[1:2]
		case "command":
			pids = pids[2:]
		}
		signalAll(syscall.SIGSTOP, pids...)
		p.signal(t, syscall.SIGTERM)
		if code := p.code(t); code != 128+15 {
			t.Errorf("%s stopped: exit code %d, want %d; stderr %q", who, code, 128+15, p.stderr.String())
		}
	}
	s.wasReleased(t, "a")
}

// The test pauses the guard as soon as its process exists. The guard must be resumed, even if the
// monitor is still waiting for the new process to execute the guard's program.
func TestExec_GuardPausedDuringItsStartIsResumed(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	stoppedInTime := 0
	for range 8 {
		p := launch(t, s.address, "exec", "a", "--", "sh", "-c", "exit 7")
		if guard := firstChild(firstChild(p.cmd.Process.Pid)); guard != 0 && tryPause(guard) {
			stoppedInTime++
		}
		if code := p.code(t); code != 7 {
			t.Errorf("exit code %d, want 7; stderr %q", code, p.stderr.String())
		}
	}
	if stoppedInTime == 0 {
		t.Error("no guard was stopped")
	}
}

// firstChild waits until a process has a child, and returns the child's process ID. It returns 0 if
// the process exits without a child.
func firstChild(parent int) int {
	for late := time.Now().Add(testTimeout); alive(parent) && time.Now().Before(late); {
		if children := proctree.Children(parent); len(children) > 0 {
			return children[0]
		}
	}
	return 0
}

// tryPause sends SIGSTOP to a process, and reports whether the process stopped before it exited.
func tryPause(pid int) bool {
	_ = syscall.Kill(pid, syscall.SIGSTOP)
	for late := time.Now().Add(testTimeout); alive(pid) && time.Now().Before(late); {
		if stateOf(pid) == "T" {
			return true
		}
	}
	return false
}

// Only the guard is paused, so exec keeps renewing the lease. When the guard resumes, it must read
// the newer deadlines instead of killing the job. It must also report the exit code of a command
// that exited during the pause.
func TestExec_PausedGuardDoesNotKillARenewedJob(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	s := startSingleNode(t)
	const ttl = time.Second
	for script, want := range map[string]int{"echo up; sleep 0.5; exit 7": 7, "echo up; sleep 3; exit 8": 8} {
		p := launch(t, s.address, "exec", "--ttl", ttl.String(), "a", "--", "sh", "-c", script)
		p.line(t)
		pauseProcesses(2*ttl, p.guard(t))
		if code := p.code(t); code != want {
			t.Errorf("%s: exit code %d, want %d; stderr %q", script, code, want, p.stderr.String())
		}
	}
}

// expectJobEnds fails the test unless all descendants of the process have exited by the deadline.
// Unlike allGone, it does not wait for exec itself, which may take longer.
//
// The job is killed only about 100 ms before the deadline, and a busy machine can withhold the
// processor for longer. The job therefore counts as late only if none of its processes is waiting for
// the machine. That takes several checks in a row, because one process can wake another during a check.
func (p *process) expectJobEnds(t *testing.T, by time.Time) {
	t.Helper()
	for idle := 0; idle < 3; elapse(5 * time.Millisecond) {
		late, job := time.Now().After(by), proctree.Descendants(p.cmd.Process.Pid)
		switch {
		case !slices.ContainsFunc(job, alive):
			return
		case time.Since(by) > testTimeout:
			t.Fatalf("a process of the job is still busy %v after the deadline of the lease", testTimeout)
		case late && !slices.ContainsFunc(job, waitsForTheMachine):
			idle++
		default:
			idle = 0
		}
	}
	t.Fatal("a process of the job is still running after the deadline of the lease")
}

// waitsForTheMachine reports whether a thread of the process needs a processor or the disk.
func waitsForTheMachine(pid int) bool {
	threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	return slices.ContainsFunc(threads, func(thread os.DirEntry) bool {
		id, _ := strconv.Atoi(thread.Name())
		state := stateOf(id)
		return state == "R" || state == "D"
	})
}
