package cli

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/supervise/proctree"
)

// commands that do not want to end.
var stubborn = map[string]string{
	"waits for a child": "sleep 100 & echo up; wait",
	"ignores TERM":      "trap '' TERM; sleep 100 & echo up; while :; do sleep 0.02; done",
	"stopped":           "echo up; kill -STOP $$; sleep 100",
}

// When nothing can be renewed the whole group is dead before the server could
// grant the lease again.
func TestExec_Lost_Silence(t *testing.T) {
	t.Parallel()
	for name, script := range stubborn {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := alone(t)
			const ttl = 3 * time.Second
			p := launch(t, s.address, "exec", "--ttl", ttl.String(), "a", "--", "sh", "-c", script)
			p.line(t)
			s.stop(t)
			p.groupEnds(t, time.Now().Add(ttl)) // no renewal came after this
			if code := p.code(t); code != exitLost {
				t.Errorf("exit code %d", code)
			}
		})
	}
}

// A lease that was revoked is somebody else's at once; the group is dead within the
// TTL.
func TestExec_Lost_Revoked(t *testing.T) {
	t.Parallel()
	for name, script := range stubborn {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := alone(t)
			const ttl = 3 * time.Second
			p := launch(t, s.address, "exec", "--ttl", ttl.String(), "a", "--", "sh", "-c", script)
			p.line(t)
			if _, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: "a", Token: s.lease(t, "a").Token, Reason: "test"}); err != nil {
				t.Fatal(err)
			}
			p.groupEnds(t, time.Now().Add(ttl))
			if code := p.code(t); code != exitLost || !strings.Contains(p.stderr.String(), "revoked") {
				t.Errorf("exit code %d, stderr %q", code, p.stderr.String())
			}
		})
	}
}

// When exec itself is killed its whole group dies, and when it is stopped the group
// dies in time.
func TestExec_KilledOrStopped(t *testing.T) {
	t.Parallel()
	for name, script := range stubborn {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := alone(t)
			const ttl = 3 * time.Second
			p := launch(t, s.address, "exec", "--ttl", "1h", "a", "--", "sh", "-c", script)
			p.line(t)
			p.signal(t, syscall.SIGKILL)
			p.allGone(t, time.Now().Add(ttl))

			p = launch(t, s.address, "exec", "--ttl", ttl.String(), "b", "--", "sh", "-c", script)
			p.line(t)
			p.signal(t, syscall.SIGSTOP)
			p.groupEnds(t, time.Now().Add(ttl))
			p.signal(t, syscall.SIGCONT)
			if code := p.code(t); code != exitLost {
				t.Errorf("exit code %d", code)
			}
			p.allGone(t, soon())
		})
	}
}

// Who waits for long learns that there is nobody to wait for.
func TestExec_NobodyAnswers(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"exec --wait 1m", "elect"} {
		p := launch(t, dead(t), strings.Fields(args+" --timeout 100ms a -- true")...)
		for late := time.After(testTimeout); !strings.Contains(p.stderr.String(), "still trying"); {
			select {
			case <-late:
				t.Fatalf("%s says %q", args, p.stderr.String())
			case <-time.After(10 * time.Millisecond):
			}
		}
		p.signal(t, syscall.SIGTERM)
		if code := p.code(t); code != 128+15 {
			t.Errorf("%s: exit code %d", args, code)
		}
	}
}

// The command may have run as soon as the guard has begun to start it, whether or not the
// guard could still say so.
func TestExec_GuardKilledAtOnce(t *testing.T) {
	t.Parallel()
	s := alone(t)
	rounds := 20
	if testing.Short() {
		rounds = 6
	}
	for range rounds {
		p := launch(t, s.address, "exec", "a", "--", "sh", "-c", "kill -KILL $PPID; sleep 5")
		if code := p.code(t); code != 128+9 {
			t.Fatalf("exit code %d, %s", code, p.stderr.String())
		}
	}
	s.wasReleased(t, "a")
}

// What is stopped does not see that it is to end. So it is continued: the command, and
// those through which the signal goes.
func TestExec_TERM_Stopped(t *testing.T) {
	t.Parallel()
	s := alone(t)
	for _, who := range []string{"command", "guard", "monitor", "all"} {
		p := launch(t, s.address, "exec", "--ttl", "1h", "a", "--", "sh", "-c", "echo up; sleep 100")
		p.line(t)
		pids := proctree.Descendants(p.cmd.Process.Pid)
		if len(pids) < 3 {
			t.Fatalf("monitor, guard and command: %v", pids)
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
			t.Errorf("%s stopped: exit code %d, %s", who, code, p.stderr.String())
		}
	}
	s.wasReleased(t, "a")
}

// A guard that is stopped as soon as it is there is continued, also while the monitor still
// waits for it to begin its program.
func TestExec_GuardStoppedAtOnce(t *testing.T) {
	t.Parallel()
	s := alone(t)
	stoppedInTime := 0
	for range 8 {
		p := launch(t, s.address, "exec", "a", "--", "sh", "-c", "exit 7")
		if guard := firstChild(firstChild(p.cmd.Process.Pid)); guard != 0 && stopAndSee(guard) {
			stoppedInTime++
		}
		if code := p.code(t); code != 7 {
			t.Errorf("exit code %d, %s", code, p.stderr.String())
		}
	}
	if stoppedInTime == 0 {
		t.Error("no guard was stopped")
	}
}

// firstChild waits for the first child of a process, 0 if the process ends without one.
func firstChild(parent int) int {
	for late := time.Now().Add(testTimeout); alive(parent) && time.Now().Before(late); {
		if children := proctree.Children(parent); len(children) > 0 {
			return children[0]
		}
	}
	return 0
}

// stopAndSee stops a process, and reports whether that came before its end.
func stopAndSee(pid int) bool {
	_ = syscall.Kill(pid, syscall.SIGSTOP)
	for late := time.Now().Add(testTimeout); alive(pid) && time.Now().Before(late); {
		if stateOf(pid) == "T" {
			return true
		}
	}
	return false
}

// A guard that was paused alone finds newer deadlines when it goes on. It ends nothing,
// and tells how the command has ended meanwhile.
func TestExec_GuardPaused(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	s := alone(t)
	const ttl = time.Second
	for script, want := range map[string]int{"echo up; sleep 0.5; exit 7": 7, "echo up; sleep 3; exit 8": 8} {
		p := launch(t, s.address, "exec", "--ttl", ttl.String(), "a", "--", "sh", "-c", script)
		p.line(t)
		stopped(2*ttl, p.guard(t))
		if code := p.code(t); code != want {
			t.Errorf("%s: exit code %d, %s", script, code, p.stderr.String())
		}
	}
}

// groupEnds fails the test unless all that the process has started is dead by then.
// (Exec itself has the stdout too, and may take longer.)
func (p *process) groupEnds(t *testing.T, by time.Time) {
	t.Helper()
	late := time.After(time.Until(by))
	for slices.ContainsFunc(proctree.Descendants(p.cmd.Process.Pid), alive) {
		select {
		case <-late:
			t.Fatal("the group has outlived the lease")
		case <-time.After(5 * time.Millisecond):
		}
	}
}
