package cli

import (
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// afterCommand is a shell script that waits until the command, whose process ID is in $COMMAND, has
// exited and was reaped.
const afterCommand = `while kill -0 $COMMAND 2>/dev/null; do sleep 0.01; done; `

func TestExec_RemainingProcessesFinish(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	const work = `sh -c '` + afterCommand + `sleep 0.1; echo complete'`
	for name, script := range map[string]string{
		"substitution": `echo > >(` + work + `)`,
		"redirection":  `exec > >(cat; ` + work + `)`,
		"background":   work + ` &`,
		"daemon":       `(setsid ` + work + ` &)`,
	} {
		for _, command := range []string{"exec", "elect"} {
			p := launch(t, s.address, command, "--grace", "1h", name, "--", "bash", "-c", "export COMMAND=$$\n"+script+"\nexit 3")
			if code, out := p.code(t), p.allGone(t, soon()); code != 3 || out != "complete\n" || strings.Contains(p.stderr.String(), "SIG") {
				t.Errorf("%s, %s: got exit code %d, stdout %q, stderr %q; want 3, the complete output and no signal", command, name, code, out, p.stderr.String())
			}
			s.wasReleased(t, name)
		}
	}
}

func TestExec_SignalsRemainingProcessesAfterGracePeriod(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	for name, tt := range map[string]struct{ script, stdout, stderr string }{
		"nothing-left": {`:`, "", ""},
		"ends-on-term": {`(trap 'echo TERM; exit' TERM; touch "$0"; sleep 100 & wait) &`, "TERM\n", "sent SIGTERM to processes"},
		"ignores-term": {`trap '' TERM; touch "$0"; sleep 100 &`, "", "sent SIGTERM and then SIGKILL to processes"},
	} {
		script := tt.script + "\n" + `[ -z "$!" ] || until [ -e "$0" ]; do sleep 0.01; done`
		p := launch(t, s.address, "exec", "--grace", "0", name, "--", "sh", "-c", script, filepath.Join(t.TempDir(), "ready"))
		code, out, said := p.code(t), p.allGone(t, soon()), p.stderr.String()
		if code != 0 || out != tt.stdout || !strings.Contains(said, tt.stderr) || strings.Contains(said, "--grace") != (tt.stderr != "") {
			t.Errorf("%s: got exit code %d, stdout %q, stderr %q; want 0, %q, %q", name, code, out, said, tt.stdout, tt.stderr)
		}
		s.wasReleased(t, name)
	}
}

// inGrace starts a job whose command exits with 0 and leaves a daemon that ignores TERM. It returns
// the daemon's process ID once the command has exited.
func inGrace(t *testing.T, s *server, command string, ttl time.Duration) (*process, int) {
	t.Helper()
	const script = `trap '' TERM; COMMAND=$$ setsid sh -c '` + afterCommand + `echo $$; exec sleep 100' &`
	p := launch(t, s.address, command, "--ttl", ttl.String(), "--grace", "1h", "a", "--", "sh", "-c", script)
	daemon, err := strconv.Atoi(p.line(t))
	if err != nil {
		t.Fatal(err)
	}
	return p, daemon
}

func TestExec_RenewsDuringGracePeriod(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	const ttl = 5 * time.Second
	p, daemon := inGrace(t, s, "exec", ttl)
	p.signal(t, syscall.SIGHUP) // a request to reload does not end the grace period
	elapse(ttl + time.Second)
	if l := s.lease(t, "a"); l.State != "held" || !alive(daemon) {
		t.Fatalf("the lease is %s, and the daemon is in state %q; want a held lease and a running daemon", l.State, stateOf(daemon))
	}
	signalAll(syscall.SIGKILL, daemon)
	if code := p.code(t); code != 0 || p.stderr.String() != "" {
		t.Errorf("got exit code %d and stderr %q, want 0 and no message", code, p.stderr.String())
	}
	s.wasReleased(t, "a")
}

func TestExec_GracePeriodIsCutShort(t *testing.T) {
	t.Parallel()
	type scene struct {
		*testing.T
		*process
		server *server
	}
	for name, tt := range map[string]struct {
		command string
		event   func(scene)
		code    int
		stderr  string
	}{
		"TERM":       {"exec", func(s scene) { s.signal(s.T, syscall.SIGTERM) }, 143, "SIGTERM and then SIGKILL"},
		"elect TERM": {"elect", func(s scene) { s.signal(s.T, syscall.SIGTERM) }, 143, "SIGTERM and then SIGKILL"},
		"INT to the group": {"exec", func(s scene) {
			elapse(time.Second) // an earlier signal would count as the cause of the command's exit
			signalAll(syscall.SIGINT, -s.cmd.Process.Pid)
		}, 130, `"sleep" (pid `},
		"revoked":        {"exec", func(s scene) { s.server.revoke(s.T, "a") }, exitLost, "revoked"},
		"no server":      {"exec", func(s scene) { s.server.stop(s.T) }, exitLost, "SIGKILL"},
		"exec paused":    {"exec", func(s scene) { s.signal(s.T, syscall.SIGSTOP) }, exitLost, "SIGKILL"},
		"exec killed":    {"exec", func(s scene) { s.signal(s.T, syscall.SIGKILL) }, 137, ""},
		"monitor killed": {"exec", func(s scene) { signalAll(syscall.SIGKILL, s.monitor(s.T)) }, 0, "SIGKILL"},
		"guard killed": {"exec", func(s scene) {
			elapse(time.Second) // the guard has then reported the command's exit code
			signalAll(syscall.SIGKILL, s.guard(s.T))
		}, 0, "SIGKILL"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSingleNode(t)
			ttl := time.Hour
			if tt.code == exitLost {
				ttl = 4 * time.Second
			}
			p, daemon := inGrace(t, s, tt.command, ttl)
			tt.event(scene{t, p, s})
			if tt.code == exitLost {
				p.expectJobEnds(t, time.Now().Add(ttl))
			}
			for deadline := soon(); alive(daemon); elapse(5 * time.Millisecond) {
				if time.Now().After(deadline) {
					signalAll(syscall.SIGKILL, daemon)
					t.Fatal("the daemon was not killed in time")
				}
			}
			_ = p.cmd.Process.Signal(syscall.SIGCONT)
			if code := p.code(t); code != tt.code || !strings.Contains(p.stderr.String(), tt.stderr) {
				t.Errorf("got exit code %d and stderr %q, want %d and %q", code, p.stderr.String(), tt.code, tt.stderr)
			}
		})
	}
}

// The signal that ends the command does not also end the grace period, so a log writer can finish.
func TestExec_GracePeriodFollowsASignal(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	const script = `COMMAND=$$ setsid sh -c 'echo up; ` + afterCommand + `sleep 0.5; echo complete' & wait`
	p := launch(t, s.address, "exec", "--grace", "1h", "a", "--", "sh", "-c", script)
	p.line(t)
	p.signal(t, syscall.SIGTERM)
	if code, out := p.code(t), p.allGone(t, soon()); code != 143 || out != "complete\n" || p.stderr.String() != "" {
		t.Errorf("got exit code %d, stdout %q, stderr %q; want 143, the complete output and no message", code, out, p.stderr.String())
	}
}

func TestExec_InterruptedGracePeriodIsNotASuccess(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	const script = `COMMAND=$$ sh -c '` + afterCommand + `sleep 1; echo up; exec sleep 100' &`
	p := launch(t, s.address, "exec", "--grace", "1h", "a", "--", "sh", "-c", script)
	p.line(t)
	signalAll(syscall.SIGTERM, -p.cmd.Process.Pid) // this ends the remaining process directly
	if code := p.code(t); code != 143 {
		t.Errorf("exit code %d, want 143; stderr %q", code, p.stderr.String())
	}
	s.wasReleased(t, "a")
}
