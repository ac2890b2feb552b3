package clients_test

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/internal/process"
	"leasehold/supervise"
)

// lease.sh has the same exit codes as "leasehold exec".
const (
	exitDone        = 0
	exitUsage       = 2
	exitNotAcquired = 75
	exitLost        = 123
	exitUnavailable = 125
	exitSignal      = supervise.ExitSignal
)

const (
	serversVariable = "LEASEHOLD_SERVER"
	testTimeout     = 30 * time.Second
)

// interactive is a child process with which a test exchanges lines of text. Every wait has a
// deadline.
type interactive struct {
	*exec.Cmd
	in    io.Writer
	lines chan string
}

func startInteractive(t *testing.T, env []string, name string, args ...string) *interactive {
	t.Helper()
	if runtime.GOOS != "linux" && strings.Contains(strings.Join(args, " "), "lease.sh") {
		t.Skip("SKIPPED: docs/clients/lease.sh is not tested, because it needs the /proc of Linux")
	}
	// Reading the directory of the clients tells Go's test cache that the result depends on them.
	if _, err := os.ReadDir("."); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*testTimeout)
	t.Cleanup(cancel)
	c := &interactive{Cmd: exec.CommandContext(ctx, name, args...), lines: make(chan string, 100)}
	// Bash would print a warning if LC_ALL named a locale that is not installed.
	c.Env = slices.Concat(process.Environment(), []string{"LC_ALL="}, env)
	c.WaitDelay = time.Second // children of a killed shell may keep its output open
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	c.in = in
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	c.Stderr = os.Stderr
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(c.lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			c.lines <- s.Text()
		}
	}()
	return c
}

// expectOutput reads the next line, and fails the test unless the line begins with want. It returns
// the rest of the line.
func (c *interactive) expectOutput(t *testing.T, want string) string {
	t.Helper()
	select {
	case line, ok := <-c.lines:
		if rest, begins := strings.CutPrefix(line, want); ok && begins {
			return rest
		}
		t.Fatalf("the program printed %q, want a line that begins with %q", line, want)
	case <-time.After(testTimeout):
		t.Fatalf("timed out waiting for a line that begins with %q", want)
	}
	return ""
}

// expectExit waits until the program, and every process that shares its stdout, has exited. It
// fails the test unless the program has the given exit code.
func (c *interactive) expectExit(t *testing.T, code int) {
	t.Helper()
	for late, more := time.After(testTimeout), true; more; {
		select {
		case line, ok := <-c.lines:
			if more = ok; ok {
				t.Logf("remaining output: %q", line)
			}
		case <-late:
			t.Fatal("the program or one of its children did not exit in time")
		}
	}
	c.Wait()
	if got := supervise.StatusOf(c.ProcessState.Sys().(syscall.WaitStatus)).Code; got != code {
		t.Fatalf("exit code %d, want %d", got, code)
	}
}

// inPython starts a script that may use docs/clients/lease.py. The servers are its arguments.
func inPython(t *testing.T, script string, servers ...string) *interactive {
	t.Helper()
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("SKIPPED: docs/clients/lease.py is not tested, because python3 is not installed")
	}
	script = "import sys, threading, time\nsys.path.insert(0, '.')\nfrom lease import Lease, Lost\n" + script
	return startInteractive(t, []string{"PYTHONDONTWRITEBYTECODE=1", "PYTHONUNBUFFERED=1"}, python, append([]string{"-c", script}, servers...)...)
}

// inBash starts docs/clients/lease.sh, with its stderr redirected to its stdout.
func inBash(t *testing.T, servers string, args ...string) *interactive {
	t.Helper()
	args = append([]string{"-c", `exec ./lease.sh "$@" 2>&1`, "sh"}, args...)
	return startInteractive(t, []string{serversVariable + "=" + servers}, "sh", args...)
}
