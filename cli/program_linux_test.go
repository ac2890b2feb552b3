package cli

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	proc "leasehold/internal/process"
	"leasehold/supervise"
	"leasehold/supervise/proctree"
)

// asProgram names an environment variable that makes the test binary run as leasehold. Tests use it
// to start leasehold in separate processes.
const asProgram = "LEASEHOLD_TEST_PROGRAM"

func TestMain(m *testing.M) {
	if dir := os.Getenv(asWorker); dir != "" && len(os.Args) == 2 {
		work(dir, os.Args[1] == "first")
	}
	if os.Getenv(asUnkillable) != "" {
		beUnkillable()
	}
	if os.Getenv(asProgram) != "" {
		os.Exit(Main(os.Args))
	}
	// By default, a program that was built with the race detector sleeps for a second before it
	// exits. The helper processes of exec would then appear to outlive the lease.
	os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0")
	// nohup ignores SIGHUP, and a script's background job ignores SIGINT and SIGQUIT. Child
	// processes inherit ignored signals, but not handlers. Installing a handler therefore restores
	// the default behavior in the processes that the tests start.
	for _, sig := range supervise.StopSignals {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
	// Most of these tests wait for processes or timers and use little CPU, so run more of them in
	// parallel.
	_ = flag.Set("test.parallel", strconv.Itoa(4*runtime.GOMAXPROCS(0)))
	os.Exit(m.Run())
}

// process is leasehold running in a child process.
type process struct {
	cmd    *exec.Cmd
	out    *bufio.Reader // the stdout of the process, which its children share
	pipe   *os.File
	stderr output
	ended  chan struct{} // closed when the process has exited
}

// launch starts leasehold in a child process.
func launch(t *testing.T, server string, args ...string) *process {
	t.Helper()
	return launchCommand(t, asLeasehold(server), os.Args[0], args...)
}

// asLeasehold returns an environment in which the test binary runs as leasehold and uses the given
// servers.
func asLeasehold(server string, more ...string) []string {
	return append(childEnv(asProgram+"=1", serversVariable+"="+server), more...)
}

// launchCommand starts any command, usually a shell that runs leasehold.
func launchCommand(t *testing.T, env []string, name string, args ...string) *process {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p := &process{cmd: exec.Command(name, args...), out: bufio.NewReader(r), pipe: r}
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = env, w, &p.stderr
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a signal to the group must not reach the test
	p.cmd.WaitDelay = time.Second
	err = p.cmd.Start()
	w.Close()
	if err != nil {
		t.Fatal(err)
	}
	p.ended = make(chan struct{})
	go func() {
		defer close(p.ended)
		_ = p.cmd.Wait()
	}()
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill()
		<-p.ended
		r.Close()
		if t.Failed() {
			t.Logf("stderr of %q: %s", args, p.stderr.String())
		}
	})
	return p
}

// line waits for the next line on stdout, and returns it.
func (p *process) line(t *testing.T) string {
	t.Helper()
	_ = p.pipe.SetReadDeadline(time.Now().Add(testTimeout))
	line, err := p.out.ReadString('\n')
	if err != nil {
		t.Fatalf("reading a line of stdout returned %q, %v; stderr %q", line, err, p.stderr.String())
	}
	return strings.TrimSpace(line)
}

func (p *process) signal(t *testing.T, sig syscall.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(sig); err != nil {
		t.Error(err)
	}
}

// code waits until the process has exited, and returns its exit code. Like a shell, it returns 128
// plus the signal number for a process that a signal ended.
func (p *process) code(t *testing.T) int {
	t.Helper()
	select {
	case <-p.ended:
		return supervise.StatusOf(p.cmd.ProcessState.Sys().(syscall.WaitStatus)).Code
	case <-time.After(testTimeout):
		t.Fatalf("the process did not exit in time:\n%s", p.abortAndDescribe())
		return 0
	}
}

// monitor and guard return the process IDs of exec's two helper processes. Exec starts the monitor,
// the monitor starts the guard, and the guard starts the command.
func (p *process) monitor(t *testing.T) int { return onlyChild(t, p.cmd.Process.Pid) }
func (p *process) guard(t *testing.T) int   { return onlyChild(t, p.monitor(t)) }

func onlyChild(t *testing.T, parent int) int {
	t.Helper()
	pids := proctree.Children(parent)
	if len(pids) != 1 {
		t.Fatalf("process %d has the children %v, want one", parent, pids)
	}
	return pids[0]
}

// abortAndDescribe aborts a process that hangs. It returns the state of the process and its
// descendants, for a failure message.
func (p *process) abortAndDescribe() string {
	var all strings.Builder
	for _, pid := range append([]int{p.cmd.Process.Pid}, proctree.Descendants(p.cmd.Process.Pid)...) {
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // includes pending and blocked signals
		fmt.Fprintf(&all, "%d %q\n%s\n", pid, command, status)
	}
	_ = p.cmd.Process.Signal(syscall.SIGABRT) // makes a Go program print its goroutine stacks
	select {
	case <-p.ended:
	case <-time.After(time.Second):
	}
	return all.String() + p.stderr.String()
}

// soon returns a deadline by which killed processes have exited, even on a busy machine. The test
// commands sleep for longer than that, so a surviving process is detected.
func soon() time.Time { return time.Now().Add(testTimeout / 3) }

// allGone reads stdout to its end, and returns the remaining output. The end comes only when every
// process that shares stdout has exited. allGone fails the test if the deadline passes first.
func (p *process) allGone(t *testing.T, by time.Time) string {
	t.Helper()
	_ = p.pipe.SetReadDeadline(by)
	rest, err := io.ReadAll(p.out)
	if err != nil {
		t.Errorf("stdout is still open, so a process has survived: %v", err)
	}
	return string(rest)
}

// stateOf returns the state letter of a process from /proc, or "" if the process does not exist.
func stateOf(pid int) string {
	stat, _ := proc.StatOf(pid)
	return stat.State
}

// alive reports whether a process exists and is not a zombie. A paused process counts as alive.
func alive(pid int) bool {
	state := stateOf(pid)
	return state != "" && state != "Z" && state != "X"
}
