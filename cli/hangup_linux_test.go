package cli

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// backgroundJob is a program that an interactive shell has started with &.
type backgroundJob struct {
	shell *terminal
	pid   int
	log   string // the file with its output
}

// startInBackground starts leasehold with the arguments. It types no paths, because the shell's line
// editor interprets some characters.
func startInBackground(t *testing.T, s *server, args ...string) backgroundJob {
	t.Helper()
	j := backgroundJob{log: filepath.Join(t.TempDir(), "log")}
	env := append(atTerminal(t, s), "LOG="+j.log)
	j.shell = startInTerminal(t, env, "bash", append([]string{"--norc", "--noprofile", "-i", "-s"}, args...)...)
	j.shell.until("prompt> ")
	j.shell.types(`lh "$@" >"$LOG" 2>&1 &` + "\n")
	j.shell.until(`\[1\] \d+\s`)
	_, rest, _ := strings.Cut(j.shell.shown.String(), "[1] ")
	j.pid, _ = strconv.Atoi(strings.Fields(rest)[0])
	t.Cleanup(func() {
		if alive(j.pid) {
			j.signal(t, syscall.SIGKILL)
			j.ends()
		}
	})
	return j
}

func (j backgroundJob) signal(t *testing.T, sig syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(j.pid, sig); err != nil {
		t.Fatal(err)
	}
}

func (j backgroundJob) output() string {
	text, _ := os.ReadFile(j.log)
	return string(text)
}

func (j backgroundJob) prints(text string) {
	j.shell.t.Helper()
	j.shell.await("the job prints "+text, func() bool { return strings.Contains(j.output(), text) })
}

func (j backgroundJob) ends() {
	j.shell.t.Helper()
	j.shell.await("the job ends", func() bool { return !alive(j.pid) })
}

// logOutAndHangUp ends the shell, and later sends HUP to the job. The job gives no sign when it forgets
// its terminal, which takes 2.5 s.
func (j backgroundJob) logOutAndHangUp(t *testing.T) {
	t.Helper()
	j.shell.types("exit\n")
	j.shell.status()
	if code := launchCommand(t, childEnv(), "sh", "-c", "sleep 6; kill -HUP "+strconv.Itoa(j.pid)).code(t); code != 0 {
		t.Fatalf("the job did not survive the logout:\n%s", j.output())
	}
}

// startStandby starts elect in the background, and waits until it is in the queue of the lease x.
func startStandby(t *testing.T) (*server, backgroundJob) {
	t.Helper()
	s := startSingleNode(t)
	s.acquire(t, "x")
	j := startInBackground(t, s, "elect", "x", "--", "sh", "-c", "echo leads; exit 3")
	s.until(t, "elect waits", func() bool { return s.lease(t, "x").Waiters > 0 })
	return s, j
}

func TestHangUp_AfterALogout_ReloadsANode(t *testing.T) {
	t.Parallel()
	j := startInBackground(t, &server{}, serveArguments(t)...)
	j.prints("serving")
	j.logOutAndHangUp(t)
	j.prints("received HUP")
	j.signal(t, syscall.SIGTERM)
	j.ends()
	if log := j.output(); !strings.Contains(log, "signal: terminated") {
		t.Errorf("the node did not run until TERM:\n%s", log)
	}
}

func TestHangUp_AfterALogout_KeepsAStandby(t *testing.T) {
	t.Parallel()
	s, j := startStandby(t)
	j.logOutAndHangUp(t)
	s.revoke(t, "x")
	j.prints("leads")
	j.ends()
}

func TestHangUp_ClosedTerminal_StopsAStandby(t *testing.T) {
	t.Parallel()
	for _, suspend := range []string{"", "kill -STOP %1; wait %1; "} {
		_, j := startStandby(t)
		// At its prompt, the shell may take the closing for the end of its input, and send no HUP.
		j.shell.types(suspend + "sh -c 'echo \"bus\"y; exec sleep 100'\n")
		j.shell.until("busy")
		if state := stateOf(j.pid); suspend != "" && state != "T" {
			t.Fatalf("elect has the state %q, want it suspended", state)
		}
		j.shell.keys.Close()
		j.ends()
	}
}
