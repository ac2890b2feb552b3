package cli

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/client"
	"leasehold/supervise"
)

var signalled = flag.Int("signalled", 40, "how many programs TestExec_GroupSignalAtAnyMoment ends")

// counting is a command that says which signals it gets, and ends with a USR2. Its loop
// needs no children, which would get the signals of the group too.
const counting = `trap 'echo INT' INT; trap 'echo TERM' TERM; trap 'echo HUP' HUP; trap 'echo USR1' USR1; trap 'exit 6' USR2; ` +
	`exec 8<>"$0"; echo up; while :; do read -t 0.05 a <&8; done`

// A signal reaches the command once, whether it was for the whole group or for exec alone,
// and any number of them for the group does no more to the command than it wants.
func TestExec_SignalsOnce(t *testing.T) {
	t.Parallel()
	s := alone(t)
	for _, group := range []bool{true, false} {
		fifo := t.TempDir() + "/never"
		if err := syscall.Mkfifo(fifo, 0o600); err != nil {
			t.Fatal(err)
		}
		p := launch(t, s.address, "exec", "a", "--", "bash", "-c", counting, fifo)
		p.line(t)
		p.signal(t, syscall.SIGUSR1)
		p.line(t) // exec has now seen the command start
		want := []syscall.Signal{syscall.SIGHUP, syscall.SIGTERM}
		to := p.cmd.Process.Pid
		if group {
			to = -to
			want = []syscall.Signal{syscall.SIGINT, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGTERM}
		}
		for _, sig := range want {
			// For 200 ms, exec treats a signal as a repetition of the previous signal, or as a
			// signal that the group may have received before the command existed.
			elapse(250 * time.Millisecond)
			if err := syscall.Kill(to, sig); err != nil {
				t.Fatal(err)
			}
			if line, name := p.line(t), nameOf(sig); line != name {
				t.Errorf("the command got %s, want %s", line, name)
			}
		}
		if err := syscall.Kill(to, syscall.SIGUSR2); err != nil {
			t.Fatal(err)
		}
		if code := p.code(t); code != 6 {
			t.Errorf("exit code %d", code)
		}
		if rest := p.allGone(t, soon()); rest != "" {
			t.Errorf("group %v: the command also got %q", group, rest)
		}
		s.wasReleased(t, "a")
	}
}

func nameOf(sig syscall.Signal) string {
	return map[syscall.Signal]string{syscall.SIGINT: "INT", syscall.SIGTERM: "TERM", syscall.SIGHUP: "HUP"}[sig]
}

// Whenever a signal comes to the whole group, as from a terminal, nothing is left over and
// the lease is free, or somebody else can have it after its TTL.
func TestExec_GroupSignalAtAnyMoment(t *testing.T) {
	t.Parallel()
	s := alone(t)
	rounds := *signalled
	if testing.Short() {
		rounds /= 4
	}
	random := seededRandom(t)
	begun := time.Now()
	launch(t, s.address, "exec", "--ttl", "1h", "a", "--", "true").code(t)
	started, usual := 0, time.Since(begun)/2 // about what it takes until the command runs
	for round := range rounds {
		sig := supervise.StopSignals[round%len(supervise.StopSignals)]
		command := []string{"exec", "elect"}[random.IntN(2)]
		if sig == syscall.SIGHUP {
			command = "exec" // without a terminal, elect ignores HUP until its command starts
		}
		p := launch(t, s.address, command, "--ttl", "1h", "--grace", "0", "a", "--", "sh", "-c", "echo up; sleep 100 & wait")
		elapse(randomDelay(random, 2*usual))
		if err := syscall.Kill(-p.cmd.Process.Pid, sig); err != nil {
			t.Fatal(err)
		}
		// Go's runtime handles a QUIT itself if it reaches one of the three processes before its init.
		if code := p.code(t); code != 128+int(sig) && !strings.Contains(p.stderr.String(), "SIGQUIT: quit") {
			t.Errorf("%v: exit code %d", sig, code)
		}
		if p.allGone(t, soon()) == "" {
			usual += usual / 3
		} else {
			started++
			usual -= usual / 4
		}
		if l := s.lease(t, "a"); l.State != "free" || l.Waiters != 0 {
			t.Errorf("%v: the lease is %+v", sig, l)
		}
		if t.Failed() {
			t.Fatalf("round %d, %s, stderr %q", round, command, p.stderr.String())
		}
	}
	if !testing.Short() && (started < rounds/6 || started > rounds*5/6) {
		t.Errorf("%d of %d signals came after the start of the command: too few before it, or after", started, rounds)
	}
}

// A command is not started when its lease is over, though all that start it were stopped
// meanwhile.
func TestExec_StartsOnlyUnderItsLease(t *testing.T) {
	t.Parallel()
	s := alone(t)
	other, err := client.New(client.Config{Servers: []string{s.address}, Holder: "other"})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	random, stoppedBefore := seededRandom(t), 0
	for round := range 10 {
		name, ran := fmt.Sprint("a", round), t.TempDir()+"/ran"
		p := launch(t, s.address, "exec", "--ttl", "500ms", name, "--", "touch", ran)
		s.until(t, "exec has the lease, or had it", func() bool { l := s.lease(t, name); return l.State == "held" || l.Last != nil })
		elapse(randomDelay(random, 20*time.Millisecond)) // somewhere in the start of the monitor and the guard
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGSTOP)
		if _, err := os.Stat(ran); err == nil || s.lease(t, name).State != "held" {
			_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGCONT)
			p.code(t)
			continue
		}
		stoppedBefore++
		l, err := other.Acquire(t.Context(), name, client.AcquireOptions{Wait: testTimeout})
		if err != nil {
			t.Fatal(err)
		}
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGCONT)
		if code := p.code(t); code != exitLost {
			t.Errorf("exit code %d, %s", code, p.stderr.String())
		}
		if _, err := os.Stat(ran); err == nil {
			t.Error("the command ran while another had the lease")
		}
		if err := l.Release(); err != nil {
			t.Fatal(err)
		}
	}
	if stoppedBefore == 0 {
		t.Error("no exec was stopped before its command ran")
	}
}

// The command has all files that its caller has opened for it.
func TestExec_OpenFiles(t *testing.T) {
	t.Parallel()
	s := alone(t)
	dir := t.TempDir()
	const script = `exec 3>"$1/3" 4>"$1/4" 7>"$1/7"; exec "$0" exec a -- sh -c 'echo a >&3; echo b >&4; echo c >&7'`
	p := launchCommand(t, asLeasehold(s.address), "sh", "-c", script, os.Args[0], dir)
	if code := p.code(t); code != 0 {
		t.Errorf("exit code %d, %s", code, p.stderr.String())
	}
	for name, want := range map[string]string{"3": "a\n", "4": "b\n", "7": "c\n"} {
		if text, err := os.ReadFile(dir + "/" + name); err != nil || string(text) != want {
			t.Errorf("file %s holds %q, %v", name, text, err)
		}
	}
}
