package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/client"
	"leasehold/supervise"
)

// The exit code is that of the command, and others are as documented.
func TestExec_Codes(t *testing.T) {
	t.Parallel()
	s := alone(t)
	s.acquire(t, "taken")
	for _, tt := range []struct {
		args string // after exec; the last field after "sh" is one word
		code int
	}{
		{"a -- true", 0},
		{"a -- false", 1},
		{"a -- sh -c exit${IFS}7", 7},
		{"a -- sh -c kill${IFS}-TERM${IFS}$$", 143},
		{"a -- sh -c kill${IFS}-KILL${IFS}$$", 137},
		{"a -- ./nosuch", 127},
		{"a -- nosuch", 127},
		{"a -- /etc/passwd", 126},
		{"a -- /", 126},
		{"taken -- true", 75},
		{"--wait 50ms taken -- true", 75},
		{"--ttl 1ms a -- true", 2},
		{"--grace -1s a -- true", 2},
		{"--grace 5 a -- true", 2},
		{"--server " + dead(t) + " --timeout 100ms a -- true", 125},
		{"a", 2},
		{"a true", 2},
		{"a --", 2},
		{"-- a true", 2},
		{"a b -- true", 2},
		{"a//b -- true", 2},
		{"a --nosuch -- true", 2},
		{"a sh -c true", 2},
	} {
		p := launch(t, s.address, append([]string{"exec"}, strings.Fields(tt.args)...)...)
		if code := p.code(t); code != tt.code {
			t.Errorf("exec %s: exit code %d, want %d; stderr %q", tt.args, code, tt.code, p.stderr.String())
		}
	}
	s.wasReleased(t, "a")
}

// What is said of the end is so: nothing has ended that goes on, whatever else there
// is to say.
func TestResultError(t *testing.T) {
	revoked := fmt.Errorf("%w: revoked", client.ErrLost)
	for _, tt := range []struct {
		result     supervise.Result
		release    error
		code       int
		says, hush string
	}{
		{supervise.Result{Gone: true}, nil, 0, "", "a"},
		{supervise.Result{Status: supervise.Status{Code: 3}, Gone: true}, nil, 3, "", ""},
		{supervise.Result{Gone: true}, revoked, exitLost, "had already ended", ""},
		{supervise.Result{Status: supervise.Status{Code: 3}, Gone: true}, revoked, 3, "revoked", ""},
		{supervise.Result{Status: supervise.Status{Code: 143}, Lost: revoked, Gone: true}, nil, exitLost, "the command has ended", "still running"},
		{supervise.Result{Status: supervise.Status{Code: 143}, Lost: revoked}, nil, exitLost, "could not be killed and are still running", "has ended"},
		{supervise.Result{Status: supervise.Status{Code: 3}}, nil, 3, "could not be killed and are still running, so the lease was not released", ""},
	} {
		err := resultError(tt.result, tt.release)
		said := ""
		if err != nil {
			said = err.Error()
		}
		if exitCode(err) != tt.code || !strings.Contains(said, tt.says) || (tt.hush != "" && strings.Contains(said, tt.hush)) {
			t.Errorf("%+v, %v: exit code %d, %q", tt.result, tt.release, exitCode(err), said)
		}
	}
}

// The command finds its grant in its environment, the inner one if it is nested,
// and gets its own arguments and standard input.
func TestExec_Environment(t *testing.T) {
	t.Parallel()
	s := alone(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	const show = "echo $LEASEHOLD_NAME $LEASEHOLD_TOKEN $LEASEHOLD_HOLDER $LEASEHOLD_CLUSTER_ID"
	p := launch(t, s.address, "exec", "--holder", "h1", "outer", "--", "sh", "-c", show+"; exec \"$0\" exec --holder h2 inner -- sh -c '"+show+"'", self)
	outer, inner := strings.Fields(p.line(t)), strings.Fields(p.line(t))
	if code := p.code(t); code != 0 || len(outer) != 4 || len(inner) != 4 {
		t.Fatalf("exit code %d: %q, %q", code, outer, inner)
	}
	first, _ := strconv.Atoi(outer[1])
	second, _ := strconv.Atoi(inner[1])
	if outer[0] != "outer" || outer[2] != "h1" || inner[0] != "inner" || inner[2] != "h2" || second <= first || first == 0 || inner[3] != outer[3] || inner[3] == "" {
		t.Errorf("outer %q, inner %q", outer, inner)
	}

	p = launch(t, s.address, "exec", "a", "--", "echo", "-v", "--json", "--", "-h")
	if line := p.line(t); line != "-v --json -- -h" {
		t.Errorf("the command got %q", line)
	}
}

// Whenever a signal comes, and whichever, nothing is left over and the lease is
// free. The code tells the signal.
func TestExec_SignalAtAnyMoment(t *testing.T) {
	t.Parallel()
	s := alone(t)
	rounds := 60
	if testing.Short() {
		rounds = 20
	}
	random := seededRandom(t)
	started, usual := 0, 30*time.Millisecond // about what it takes until the command runs
	for round := range rounds {
		sig := supervise.StopSignals[round%len(supervise.StopSignals)]
		p := launch(t, s.address, "exec", "--ttl", "1h", "--grace", "0", "a", "--", "sh", "-c", "echo up; sleep 100 & wait")
		elapse(randomDelay(random, 2*usual))
		p.signal(t, sig)
		code := p.code(t)
		// Before the first packages are initialized, Go's runtime answers a QUIT with a trace.
		if code != 128+int(sig) && !strings.HasPrefix(p.stderr.String(), "SIGQUIT") {
			t.Errorf("%v: exit code %d", sig, code)
		}
		if p.allGone(t, soon()) == "" {
			usual += usual / 8 // it depends on the machine, and on what else that does
		} else {
			started++
			usual -= usual / 8
		}
		if l := s.lease(t, "a"); l.State != "free" || l.Waiters != 0 {
			t.Fatalf("%v: the lease is %+v", sig, l)
		}
		if t.Failed() {
			return
		}
	}
	if !testing.Short() && (started < rounds/6 || started > rounds*5/6) {
		t.Errorf("%d of %d signals came after the start of the command: too few before it, or after", started, rounds)
	}
}

// A stop ends the waiting, and the place in the queue is given up.
func TestExec_SignalWhileWaiting(t *testing.T) {
	t.Parallel()
	s := alone(t)
	s.acquire(t, "a")
	p := launch(t, s.address, "exec", "--wait", "1m", "a", "--", "echo", "started")
	s.until(t, "it waits", func() bool { return s.lease(t, "a").Waiters == 1 })
	p.signal(t, syscall.SIGTERM)
	if code := p.code(t); code != 143 {
		t.Errorf("exit code %d", code)
	}
	if rest := p.allGone(t, soon()); rest != "" {
		t.Errorf("the command was started: %q", rest)
	}
	if l := s.lease(t, "a"); l.Waiters != 0 || l.Holder != "w1" {
		t.Errorf("the lease is %+v", l)
	}
}

// A command that takes its time after a TERM keeps its lease until it is done. A
// second TERM kills it.
func TestExec_StopTakesItsTime(t *testing.T) {
	t.Parallel()
	s := alone(t)
	const slow = "trap 'sleep 5; exit 4' TERM; echo up; while :; do sleep 0.02; done"
	p := launch(t, s.address, "exec", "--ttl", "4s", "a", "--", "sh", "-c", slow)
	p.line(t)
	token := s.lease(t, "a").Token
	p.signal(t, syscall.SIGTERM)
	if code := p.code(t); code != 4 {
		t.Errorf("exit code %d", code)
	}
	p.allGone(t, soon())
	if s.wasReleased(t, "a"); s.lease(t, "a").Last.Token != token {
		t.Error("it was another grant")
	}

	p = launch(t, s.address, "exec", "a", "--", "sh", "-c", "trap '' TERM INT; echo up; while :; do sleep 0.02; done")
	p.line(t)
	p.signal(t, syscall.SIGTERM)
	p.signal(t, syscall.SIGINT)
	if code := p.code(t); code != 137 {
		t.Errorf("exit code %d", code)
	}
	p.allGone(t, soon())
	s.wasReleased(t, "a")
}

// An interrupt that was ignored when exec began stays so, as for a job that a script has
// started with &.
func TestExec_InterruptIgnored(t *testing.T) {
	t.Parallel()
	s := alone(t)
	const script = `trap '' INT; exec "$0" exec a -- sh -c 'trap "exit 3" USR1; echo up; while :; do sleep 0.02; done'`
	p := launchCommand(t, asLeasehold(s.address), "sh", "-c", script, os.Args[0])
	p.line(t)
	p.signal(t, syscall.SIGINT)
	time.AfterFunc(100*time.Millisecond, func() { _ = p.cmd.Process.Signal(syscall.SIGUSR1) }) // signals may overtake each other
	if code := p.code(t); code != 3 {
		t.Errorf("exit code %d; stderr %q", code, p.stderr.String())
	}
}

// timeout(1) sends its signal twice. That is one wish to end, not impatience.
func TestExec_SameSignalTwice(t *testing.T) {
	t.Parallel()
	s := alone(t)
	p := launch(t, s.address, "exec", "a", "--", "sh", "-c", "trap 'sleep 0.5; exit 4' TERM; echo up; while :; do sleep 0.02; done")
	p.line(t)
	p.signal(t, syscall.SIGTERM)
	s.until(t, "the first signal is delivered", p.signalsDelivered)
	p.signal(t, syscall.SIGTERM)
	if code := p.code(t); code != 4 {
		t.Errorf("exit code %d", code)
	}
	s.wasReleased(t, "a")

	p = launch(t, s.address, "hold", "--count", "n", "--work", "500ms", "a")
	p.line(t)
	p.line(t) // it works now, and will not end before it has written
	p.signal(t, syscall.SIGINT)
	s.until(t, "the first signal is delivered", p.signalsDelivered)
	p.signal(t, syscall.SIGINT)
	if code := p.code(t); code != 128+int(syscall.SIGINT) {
		t.Errorf("exit code %d", code)
	}
	s.wasReleased(t, "a")
}

func TestExec_RunsAScriptWithoutShebang(t *testing.T) {
	t.Parallel()
	s, file := alone(t), filepath.Join(t.TempDir(), "job")
	for text, want := range map[string]int{`exit "$1"`: 7, "\x7fELF\x00\nexit 7": 126} {
		if err := os.WriteFile(file, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		// The shell copies the file, so no fork of this process can hold the program open for writing.
		p := launchCommand(t, asLeasehold(s.address), "sh", "-c", `cp "$1" "$1.copy" && exec "$0" exec a -- "$1.copy" 7`, os.Args[0], file)
		if code := p.code(t); code != want {
			t.Errorf("%q: exit code %d, want %d", text, code, want)
		}
	}
}

func TestExec_DoesNotEscapeTheCommandsOutput(t *testing.T) {
	t.Parallel()
	p := launch(t, alone(t).address, "exec", "a", "--", "sh", "-c", `printf %s "$0"; printf %s "$0" >&2`, hostile)
	if code, out := p.code(t), p.allGone(t, soon()); code != 0 || out != hostile || p.stderr.String() != hostile {
		t.Errorf("exit code %d, stdout %q, stderr %q", code, out, p.stderr.String())
	}
}
