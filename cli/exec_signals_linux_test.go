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
	"leasehold/supervise/proctree"
)

var signalled = flag.Int("signalled", 40, "number of rounds in TestExec_GroupSignalAtAnyMomentLeavesNothingBehind")

// printSignals is a script that prints the name of each signal that it receives, and exits on
// SIGUSR2. Its loop starts no child processes, because they would also receive the signals for the
// group.
const printSignals = `trap 'echo INT' INT; trap 'echo TERM' TERM; trap 'echo HUP' HUP; trap 'echo USR1' USR1; trap 'exit 6' USR2; ` +
	`exec 8<>"$0"; echo up; while :; do read -t 0.05 a <&8; done`

// The command receives each signal exactly once, whether it was sent to the process group or only
// to exec. Repeated signals to the group do not make exec kill the command.
func TestExec_DeliversEachSignalOnce(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	for _, group := range []bool{true, false} {
		fifo := t.TempDir() + "/never"
		if err := syscall.Mkfifo(fifo, 0o600); err != nil {
			t.Fatal(err)
		}
		p := launch(t, s.address, "exec", "a", "--", "bash", "-c", printSignals, fifo)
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
			t.Errorf("exit code %d, want 6", code)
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

// The test signals the whole process group, as a terminal does, at random moments around the start
// of the command. Afterwards no process may remain, and the lease must be free.
func TestExec_GroupSignalAtAnyMomentLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	rounds := *signalled
	if testing.Short() {
		rounds /= 4
	}
	random := seededRandom(t)
	begun := time.Now()
	launch(t, s.address, "exec", "--ttl", "1h", "a", "--", "true").code(t)
	started, startupTime := 0, time.Since(begun)/2 // estimated time until the command starts
	for round := range rounds {
		sig := supervise.StopSignals[round%len(supervise.StopSignals)]
		command := []string{"exec", "elect"}[random.IntN(2)]
		if sig == syscall.SIGHUP {
			command = "exec" // without a terminal, elect ignores HUP until its command starts
		}
		p := launch(t, s.address, command, "--ttl", "1h", "--grace", "0", "a", "--", "sh", "-c", "echo up; sleep 100 & wait")
		elapse(randomDelay(random, 2*startupTime))
		if err := syscall.Kill(-p.cmd.Process.Pid, sig); err != nil {
			t.Fatal(err)
		}
		// Go's runtime handles a QUIT itself if it reaches one of the three processes before its init.
		if code := p.code(t); code != 128+int(sig) && !strings.Contains(p.stderr.String(), "SIGQUIT: quit") {
			t.Errorf("%v: exit code %d, want %d", sig, code, 128+int(sig))
		}
		if p.allGone(t, soon()) == "" {
			startupTime += startupTime / 3
		} else {
			started++
			startupTime -= startupTime / 4
		}
		if l := s.lease(t, "a"); l.State != "free" || l.Waiters != 0 {
			t.Errorf("%v: the lease is %+v, want it free and without waiters", sig, l)
		}
		if t.Failed() {
			t.Fatalf("round %d, %s, stderr %q", round, command, p.stderr.String())
		}
	}
	if !testing.Short() && (started < rounds/6 || started > rounds*5/6) {
		t.Errorf("%d of %d signals arrived after the command had started, want a fair share both before and after", started, rounds)
	}
}

// Exec and its helper processes are paused between the grant and the start of the command, until
// another client holds the lease. When they resume, they must not start the command. A round counts
// only if the guard does not exist yet, because a guard may be paused just after it has checked the deadline.
func TestExec_StartsOnlyUnderItsLease(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	other, err := client.New(client.Config{Servers: []string{s.address}, Holder: "other"})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	random, stoppedBefore := seededRandom(t), 0
	for round := 0; round < 200 && stoppedBefore < 5; round++ {
		name, ran := fmt.Sprint("a", round), t.TempDir()+"/ran"
		p := launch(t, s.address, "exec", "--ttl", "500ms", name, "--", "touch", ran)
		helpers := func() int { return len(proctree.Descendants(p.cmd.Process.Pid)) }
		s.until(t, "exec has started the monitor", func() bool { return helpers() > 0 || s.lease(t, name).Last != nil })
		elapse(randomDelay(random, 5*time.Millisecond))
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGSTOP)
		hasGuard := helpers() > 1
		if _, err := os.Stat(ran); err == nil || hasGuard || s.lease(t, name).State != "held" {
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
			t.Errorf("exit code %d, want %d; stderr %q", code, exitLost, p.stderr.String())
		}
		if _, err := os.Stat(ran); err == nil {
			t.Error("the command ran while another client held the lease")
		}
		if err := l.Release(); err != nil {
			t.Fatal(err)
		}
	}
	if stoppedBefore == 0 {
		t.Error("no exec was stopped before its guard had started")
	}
}

func TestExec_CommandInheritsFileDescriptors(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	dir := t.TempDir()
	const script = `exec 3>"$1/3" 4>"$1/4" 7>"$1/7"; exec "$0" exec a -- sh -c 'echo a >&3; echo b >&4; echo c >&7'`
	p := launchCommand(t, asLeasehold(s.address), "sh", "-c", script, os.Args[0], dir)
	if code := p.code(t); code != 0 {
		t.Errorf("exit code %d, want 0; stderr %q", code, p.stderr.String())
	}
	for name, want := range map[string]string{"3": "a\n", "4": "b\n", "7": "c\n"} {
		if text, err := os.ReadFile(dir + "/" + name); err != nil || string(text) != want {
			t.Errorf("file %s contains %q (error %v), want %q", name, text, err, want)
		}
	}
}
