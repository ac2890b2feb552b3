package cli

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"leasehold/httpapi/wire"
	"leasehold/supervise/proctree"
)

// runaways are shell scripts whose processes leave the process group of the command. Each script
// prints a line after a process has left the group.
var runaways = map[string]string{
	// GNU timeout creates a new process group, so that it can signal the whole group.
	"timeout": `timeout 100 sh -c 'echo up; sleep 100; :'`,
	"session": `setsid -w sh -c 'trap "" TERM; echo up; sleep 100; :'`,
	// A daemon starts a new session, and its parent exits.
	"daemon": `(setsid sh -c 'trap "" TERM HUP; (sleep 100 & echo up; wait; sleep 100) & exit' &)`,
	// Each "comet" process forks its successor and exits, so its process ID keeps changing.
	// Meanwhile the script starts more and more sleeping processes.
	"forks": `setsid sh -c '
		comet="if [ \$1 -gt 0 ]; then sh -c \"\$0\" \"\$0\" \$((\$1 - 1)) & fi"
		sh -c "$comet" "$comet" 5000 &
		n=0; while [ $n -lt 100 ]; do sleep 20 & n=$((n + 1)); [ $n -ne 30 ] || echo up; done; wait'`,
	"forks in the group": `sh -c '
		comet="if [ \$1 -gt 0 ]; then sh -c \"\$0\" \"\$0\" \$((\$1 - 1)) & fi"
		sh -c "$comet" "$comet" 5000 & setsid sh -c "echo up; sleep 100; :" & wait'`,
}

// runaway is an exec process whose command runs one of the runaways.
type runaway struct {
	*process
	lease string
	trace *os.File // a pipe that the command and all its descendants keep open
}

// startRunaway runs the given kind of runaway under exec. The lease is named after the kind.
func startRunaway(t *testing.T, s *server, kind string, ttl time.Duration) runaway {
	t.Helper()
	pipe := filepath.Join(t.TempDir(), "trace")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	trace, err := os.OpenFile(pipe, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { trace.Close() })
	name := strings.ReplaceAll(kind, " ", "-")
	script := `exec 9>"$0"; trap "exit 3" USR1; ` + runaways[kind] + ` & while :; do sleep 0.02; done`
	r := runaway{launch(t, s.address, "exec", "--ttl", ttl.String(), "--grace", "100ms", name, "--", "sh", "-c", script, pipe), name, trace}
	r.line(t)
	outside := func(pid int) bool { return groupOf(pid) != r.cmd.Process.Pid }
	s.until(t, "the guard has left the group", func() bool { return outside(r.guard(t)) })
	if !slices.ContainsFunc(proctree.Descendants(r.guard(t)), outside) {
		t.Fatalf("%s: no process has left the process group of exec", kind)
	}
	return r
}

func groupOf(pid int) int {
	group, _ := syscall.Getpgid(pid)
	return group
}

// expectAllExited fails the test unless all processes of the job have exited by the deadline.
func (r runaway) expectAllExited(t *testing.T, by time.Time) {
	t.Helper()
	trace := []unix.PollFd{{Fd: int32(r.trace.Fd())}} // without events, Poll returns when all writers have closed the pipe
	for {
		left := max(0, time.Until(by))
		switch n, err := unix.Poll(trace, int(left.Milliseconds())); {
		case n > 0:
			return
		case err != unix.EINTR:
			t.Errorf("%s: a process of the job is still running (poll error: %v)", r.lease, err)
			return
		}
	}
}

// expectExit fails the test unless exec exits with this code.
func (r runaway) expectExit(t *testing.T, want int) {
	t.Helper()
	if code := r.code(t); code != want {
		t.Errorf("%s: exit code %d, want %d; stderr %q", r.lease, code, want, r.stderr.String())
	}
	r.allGone(t, soon())
}

// delayReaping attaches to a process with ptrace. When that process exits, its parent cannot reap
// it until the test has called the returned function.
func delayReaping(t *testing.T, pid int) (reap func()) {
	t.Helper()
	runtime.LockOSThread() // ptrace attaches a thread, not a process
	if err := unix.PtraceSeize(pid); err != nil {
		t.Skipf("no process can be traced here: %v", err)
	}
	return func() {
		var status unix.WaitStatus
		if _, err := unix.Wait4(pid, &status, unix.WALL, nil); err != nil || status.Signal() != unix.SIGKILL {
			t.Errorf("waiting for the traced guard returned status %v and error %v, want SIGKILL", status, err)
		}
		runtime.UnlockOSThread()
	}
}

// However the command ends, none of its descendants survives, even in another process group or
// session.
func TestExec_KillsProcessesThatLeftTheGroup(t *testing.T) {
	t.Parallel()
	const (
		ttl = 4 * time.Second
		// long is the TTL for subtests that do not wait for the lease to expire. A busy machine can
		// take seconds to renew a lease or to start all the commands.
		long = time.Minute
	)
	each := func(ttl time.Duration, end func(t *testing.T, s *server, r runaway)) func(*testing.T) {
		return func(t *testing.T) {
			t.Parallel()
			s := startSingleNode(t)
			for kind := range runaways {
				end(t, s, startRunaway(t, s, kind, ttl))
			}
		}
	}
	t.Run("normal end", each(long, func(t *testing.T, s *server, r runaway) {
		r.signal(t, syscall.SIGUSR1)
		r.expectExit(t, 3)
		r.expectAllExited(t, time.Now())
		s.wasReleased(t, r.lease)
	}))
	t.Run("exec killed", each(long, func(t *testing.T, _ *server, r runaway) {
		r.signal(t, syscall.SIGKILL)
		r.expectAllExited(t, time.Now().Add(ttl))
	}))
	if testing.Short() {
		return
	}
	t.Run("TERM", each(long, func(t *testing.T, s *server, r runaway) {
		r.signal(t, syscall.SIGTERM)
		r.expectExit(t, 143)
		r.expectAllExited(t, time.Now())
		s.wasReleased(t, r.lease)
	}))
	t.Run("revoked", each(ttl, func(t *testing.T, s *server, r runaway) {
		if _, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: r.lease, Token: s.lease(t, r.lease).Token, Reason: "test"}); err != nil {
			t.Fatal(err)
		}
		r.expectAllExited(t, time.Now().Add(ttl))
		r.expectExit(t, exitLost)
		if said := r.stderr.String(); !strings.Contains(said, "revoked") || strings.Contains(said, "could not be killed") {
			t.Errorf("%s: stderr is %q, want a report of the revoke and no surviving process", r.lease, said)
		}
	}))
	t.Run("guard killed", each(long, func(t *testing.T, s *server, r runaway) {
		if err := syscall.Kill(r.guard(t), syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		r.expectAllExited(t, time.Now().Add(ttl))
		r.expectExit(t, 137)
		s.wasReleased(t, r.lease)
	}))
	// A busy machine can take seconds to free the memory of a killed process. Until then, the
	// parent cannot reap the process.
	t.Run("guard killed and not reaped", each(long, func(t *testing.T, s *server, r runaway) {
		guard := r.guard(t)
		reap := delayReaping(t, guard)
		if err := syscall.Kill(guard, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		r.expectAllExited(t, time.Now().Add(ttl))
		r.expectExit(t, 137)
		s.wasReleased(t, r.lease)
		reap()
	}))
	t.Run("guard stopped, then revoked", each(ttl, func(t *testing.T, s *server, r runaway) {
		if err := syscall.Kill(r.guard(t), syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		if _, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: r.lease, Token: s.lease(t, r.lease).Token, Reason: "test"}); err != nil {
			t.Fatal(err)
		}
		r.expectAllExited(t, time.Now().Add(ttl))
		r.expectExit(t, exitLost)
	}))
	// In the remaining subtests the renewals stop, so all runaways run concurrently and share one
	// deadline.
	together := func(end func(s *server, all []runaway), after func(r runaway)) func(*testing.T) {
		return func(t *testing.T) {
			t.Parallel()
			s := startSingleNode(t)
			var all []runaway
			for kind := range runaways {
				all = append(all, startRunaway(t, s, kind, ttl))
			}
			end(s, all)
			by := time.Now().Add(ttl)
			for _, r := range all {
				r.expectAllExited(t, by)
			}
			for _, r := range all {
				after(r)
				r.expectExit(t, exitLost)
			}
		}
	}
	t.Run("server down", together(
		func(s *server, _ []runaway) { s.stop(t) },
		func(runaway) {},
	))
	t.Run("exec stopped", together(
		func(_ *server, all []runaway) {
			for _, r := range all {
				r.signal(t, syscall.SIGSTOP)
			}
		},
		func(r runaway) { r.signal(t, syscall.SIGCONT) },
	))
}

func TestExec_SignalReachesACommandInAnotherGroup(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	// The test uses setsid, because timeout(1) does not forward a signal that arrives right after
	// its fork.
	p := launch(t, s.address, "exec", "a", "--", "setsid", "sh", "-c", "trap 'echo done; exit 4' TERM; echo up; while :; do sleep 0.02; done")
	p.line(t)
	p.signal(t, syscall.SIGTERM)
	if code := p.code(t); code != 4 {
		t.Errorf("exit code %d, want 4", code)
	}
	if rest := p.allGone(t, soon()); rest != "done\n" {
		t.Errorf("the command printed %q, want done", rest)
	}
	s.wasReleased(t, "a")
}

// A shell starts background processes and then replaces itself with exec, which inherits them as
// children. Exec must not kill these processes, even if one of them becomes an orphan while the
// command runs.
func TestExec_SparesProcessesThatTheCommandDidNotStart(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	const daemon = `sleep 100 & echo $!; (until [ -e "$1" ]; do sleep 0.01; done; setsid sleep 100 & echo $!) &`
	for end, want := range map[string]int{"exit 3": 3, "kill -9 $PPID": 137} { // $PPID is the guard
		begun := filepath.Join(t.TempDir(), "begun")
		script := daemon + ` exec "$0" exec --grace 0 a -- sh -c '(setsid sleep 100 &); touch "$0"; sleep 0.3; ` + end + `' "$1"`
		p := launchCommand(t, asLeasehold(s.address), "sh", "-c", script, os.Args[0], begun)
		for _, which := range []string{"was there before", "became an orphan"} {
			pid, err := strconv.Atoi(p.line(t))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = syscall.Kill(pid, syscall.SIGKILL) }()
			defer func() {
				if state := stateOf(pid); state == "" || state == "Z" {
					t.Errorf("%s: the unrelated process that %s was killed", end, which)
				}
			}()
		}
		if code := p.code(t); code != want {
			t.Errorf("%s: exit code %d, want %d; stderr %q", end, code, want, p.stderr.String())
		}
		s.wasReleased(t, "a")
	}
}

// A shell kills a job by sending SIGKILL to its process group. Processes of the command that have
// left the group must end too.
func TestExec_SIGKILLToItsGroupEndsTheWholeJob(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	for kind := range runaways {
		r := startRunaway(t, s, kind, time.Minute)
		if err := syscall.Kill(-r.cmd.Process.Pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		r.expectAllExited(t, soon())
	}
}
