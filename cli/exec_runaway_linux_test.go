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

// runaways are what leaves the process group of a command. Each writes a line when
// it has.
var runaways = map[string]string{
	// GNU timeout makes a group of its own, so that it can end it.
	"timeout": `timeout 100 sh -c 'echo up; sleep 100; :'`,
	"session": `setsid -w sh -c 'trap "" TERM; echo up; sleep 100; :'`,
	// A daemon leaves its session and its parent too.
	"daemon": `(setsid sh -c 'trap "" TERM HUP; (sleep 100 & echo up; wait; sleep 100) & exit' &)`,
	// A comet is gone as soon as it has forked; the sleepers become more.
	"forks": `setsid sh -c '
		comet="if [ \$1 -gt 0 ]; then sh -c \"\$0\" \"\$0\" \$((\$1 - 1)) & fi"
		sh -c "$comet" "$comet" 5000 &
		n=0; while [ $n -lt 100 ]; do sleep 20 & n=$((n + 1)); [ $n -ne 30 ] || echo up; done; wait'`,
	"forks in the group": `sh -c '
		comet="if [ \$1 -gt 0 ]; then sh -c \"\$0\" \"\$0\" \$((\$1 - 1)) & fi"
		sh -c "$comet" "$comet" 5000 & setsid sh -c "echo up; sleep 100; :" & wait'`,
}

// runaway is exec with a command that has a runaway.
type runaway struct {
	*process
	lease string
	trace *os.File // a pipe that the command and all that it has started have open
}

// startRunaway runs a command with that kind of runaway, under a lease of that name.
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
		t.Fatalf("%s: nothing has left the group", kind)
	}
	return r
}

func groupOf(pid int) int {
	group, _ := syscall.Getpgid(pid)
	return group
}

// dead fails the test if anything is alive after that moment.
func (r runaway) dead(t *testing.T, by time.Time) {
	t.Helper()
	trace := []unix.PollFd{{Fd: int32(r.trace.Fd())}} // no events: it waits for the end of all that write
	for {
		left := max(0, time.Until(by))
		switch n, err := unix.Poll(trace, int(left.Milliseconds())); {
		case n > 0:
			return
		case err != unix.EINTR:
			t.Errorf("%s: something has survived: %v", r.lease, err)
			return
		}
	}
}

// exits fails the test unless exec exits with this code.
func (r runaway) exits(t *testing.T, want int) {
	t.Helper()
	if code := r.code(t); code != want {
		t.Errorf("%s: exit code %d, want %d; stderr %q", r.lease, code, want, r.stderr.String())
	}
	r.allGone(t, soon())
}

// holdByTracing makes this process the tracer of another. When that dies, its parent cannot
// collect it until it has been collected here.
func holdByTracing(t *testing.T, pid int) (collect func()) {
	t.Helper()
	runtime.LockOSThread() // the tracer is a thread
	if err := unix.PtraceSeize(pid); err != nil {
		t.Skipf("no process can be traced here: %v", err)
	}
	return func() {
		var status unix.WaitStatus
		if _, err := unix.Wait4(pid, &status, unix.WALL, nil); err != nil || status.Signal() != unix.SIGKILL {
			t.Errorf("the guard was not held until here: %v, %v", status, err)
		}
		runtime.UnlockOSThread()
	}
}

// Whatever ends a command, nothing that it has started lives on, wherever it went.
func TestExec_Runaways(t *testing.T) {
	t.Parallel()
	const (
		ttl = 4 * time.Second
		// long is for tests in which nothing waits for the TTL: a machine that is busy with
		// other things can take seconds to renew a lease, or to start all the commands.
		long = time.Minute
	)
	each := func(ttl time.Duration, end func(t *testing.T, s *server, r runaway)) func(*testing.T) {
		return func(t *testing.T) {
			t.Parallel()
			s := alone(t)
			for kind := range runaways {
				end(t, s, startRunaway(t, s, kind, ttl))
			}
		}
	}
	t.Run("normal end", each(long, func(t *testing.T, s *server, r runaway) {
		r.signal(t, syscall.SIGUSR1)
		r.exits(t, 3)
		r.dead(t, time.Now())
		s.wasReleased(t, r.lease)
	}))
	t.Run("TERM", each(long, func(t *testing.T, s *server, r runaway) {
		r.signal(t, syscall.SIGTERM)
		r.exits(t, 143)
		r.dead(t, time.Now())
		s.wasReleased(t, r.lease)
	}))
	t.Run("revoked", each(ttl, func(t *testing.T, s *server, r runaway) {
		if _, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: r.lease, Token: s.lease(t, r.lease).Token, Reason: "test"}); err != nil {
			t.Fatal(err)
		}
		r.dead(t, time.Now().Add(ttl))
		r.exits(t, exitLost)
		if said := r.stderr.String(); !strings.Contains(said, "revoked") || strings.Contains(said, "could not be killed") {
			t.Errorf("%s: stderr %q", r.lease, said)
		}
	}))
	t.Run("exec killed", each(long, func(t *testing.T, _ *server, r runaway) {
		r.signal(t, syscall.SIGKILL)
		r.dead(t, time.Now().Add(ttl))
	}))
	if testing.Short() {
		return
	}
	t.Run("guard killed", each(long, func(t *testing.T, s *server, r runaway) {
		if err := syscall.Kill(r.guard(t), syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		r.dead(t, time.Now().Add(ttl))
		r.exits(t, 137)
		s.wasReleased(t, r.lease)
	}))
	// A busy machine can take seconds to give back the memory of a process that was
	// killed, and until then its parent cannot collect it.
	t.Run("guard killed and not collected", each(long, func(t *testing.T, s *server, r runaway) {
		guard := r.guard(t)
		collect := holdByTracing(t, guard)
		if err := syscall.Kill(guard, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		r.dead(t, time.Now().Add(ttl))
		r.exits(t, 137)
		s.wasReleased(t, r.lease)
		collect()
	}))
	t.Run("guard stopped, then revoked", each(ttl, func(t *testing.T, s *server, r runaway) {
		if err := syscall.Kill(r.guard(t), syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		if _, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: r.lease, Token: s.lease(t, r.lease).Token, Reason: "test"}); err != nil {
			t.Fatal(err)
		}
		r.dead(t, time.Now().Add(ttl))
		r.exits(t, exitLost)
	}))
	// In these nothing is renewed any more.
	together := func(end func(s *server, all []runaway), after func(r runaway)) func(*testing.T) {
		return func(t *testing.T) {
			t.Parallel()
			s := alone(t)
			var all []runaway
			for kind := range runaways {
				all = append(all, startRunaway(t, s, kind, ttl))
			}
			end(s, all)
			by := time.Now().Add(ttl)
			for _, r := range all {
				r.dead(t, by)
			}
			for _, r := range all {
				after(r)
				r.exits(t, exitLost)
			}
		}
	}
	t.Run("silence", together(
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

// A command that leaves its group itself gets the signals all the same.
func TestExec_CommandLeavesItsGroup(t *testing.T) {
	t.Parallel()
	s := alone(t)
	// Not timeout(1): it ends without passing on a signal that comes right after its fork.
	p := launch(t, s.address, "exec", "a", "--", "setsid", "sh", "-c", "trap 'echo done; exit 4' TERM; echo up; while :; do sleep 0.02; done")
	p.line(t)
	p.signal(t, syscall.SIGTERM)
	if code := p.code(t); code != 4 {
		t.Errorf("exit code %d", code)
	}
	if rest := p.allGone(t, soon()); rest != "done\n" {
		t.Errorf("it said %q", rest)
	}
	s.wasReleased(t, "a")
}

// What the shell that became exec had started before is not the command's, nor does it
// become so when it loses its parent meanwhile.
func TestExec_SparesWhatIsNotTheCommands(t *testing.T) {
	t.Parallel()
	s := alone(t)
	const daemon = `sleep 100 & echo $!; (until [ -e "$1" ]; do sleep 0.01; done; setsid sleep 100 & echo $!) &`
	for end, want := range map[string]int{"exit 3": 3, "kill -9 $PPID": 137} { // the guard is its parent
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
					t.Errorf("%s: what %s is dead", end, which)
				}
			}()
		}
		if code := p.code(t); code != want {
			t.Errorf("%s: exit code %d; stderr %q", end, code, p.stderr.String())
		}
		s.wasReleased(t, "a")
	}
}

// A KILL for the whole group, as a shell sends it to a job, leaves nothing alive of the
// command, wherever that is.
func TestExec_GroupKilled(t *testing.T) {
	t.Parallel()
	s := alone(t)
	for kind := range runaways {
		r := startRunaway(t, s, kind, time.Minute)
		if err := syscall.Kill(-r.cmd.Process.Pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		r.dead(t, soon())
	}
}
