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
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/supervise"
	"leasehold/supervise/proctree"
)

// asProgram in the environment makes the test binary behave as leasehold does, for
// tests that need processes of their own.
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
	// With the race detector a program waits for a second before it ends. Helpers of exec
	// would seem to outlive the lease.
	os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0")
	// Under nohup a HUP is ignored, after & in a script an INT and a QUIT are, and would
	// be by every process that a test starts. What is caught here is not ignored there.
	for _, sig := range supervise.StopSignals {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
	// Most of these tests wait for processes and for time, and seldom need a processor.
	_ = flag.Set("test.parallel", strconv.Itoa(4*runtime.GOMAXPROCS(0)))
	os.Exit(m.Run())
}

// process is leasehold in a process of its own.
type process struct {
	cmd    *exec.Cmd
	out    *bufio.Reader // its stdout, which is that of its children too
	pipe   *os.File
	stderr output
	ended  chan struct{} // closed when it has
}

// launch starts leasehold.
func launch(t *testing.T, server string, args ...string) *process {
	t.Helper()
	return launchCommand(t, asLeasehold(server), os.Args[0], args...)
}

// asLeasehold is the environment in which the test binary is leasehold, with these servers.
func asLeasehold(server string, more ...string) []string {
	return slices.Concat(os.Environ(), []string{asProgram + "=1", serversVariable + "=" + server}, more)
}

// launchCommand starts a command that becomes leasehold.
func launchCommand(t *testing.T, env []string, name string, args ...string) *process {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p := &process{cmd: exec.Command(name, args...), out: bufio.NewReader(r), pipe: r}
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = env, w, &p.stderr
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a signal for all of it spares the test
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
			t.Logf("%q said: %s", args, p.stderr.String())
		}
	})
	return p
}

// line waits for a line of the command.
func (p *process) line(t *testing.T) string {
	t.Helper()
	_ = p.pipe.SetReadDeadline(time.Now().Add(testTimeout))
	line, err := p.out.ReadString('\n')
	if err != nil {
		t.Fatalf("got %q, %v; stderr %q", line, err, p.stderr.String())
	}
	return strings.TrimSpace(line)
}

func (p *process) signal(t *testing.T, sig syscall.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(sig); err != nil {
		t.Error(err)
	}
}

// signalsDelivered reports whether no signal is pending for the process. The kernel merges a signal
// with a pending signal of the same number.
func (p *process) signalsDelivered() bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	_, rest, _ := strings.Cut(string(status), "ShdPnd:")
	mask, _, _ := strings.Cut(rest, "\n")
	return err != nil || strings.Trim(mask, "\t0") == ""
}

// code waits for the end of the process and gives its exit code, as a shell does.
func (p *process) code(t *testing.T) int {
	t.Helper()
	select {
	case <-p.ended:
		return supervise.StatusOf(p.cmd.ProcessState.Sys().(syscall.WaitStatus)).Code
	case <-time.After(testTimeout):
		t.Fatalf("it goes on:\n%s", p.whereabouts())
		return 0
	}
}

// monitor and guard of an exec whose command runs.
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

// whereabouts ends a process that hangs, and tells where it and its descendants were.
func (p *process) whereabouts() string {
	var all strings.Builder
	for _, pid := range append([]int{p.cmd.Process.Pid}, proctree.Descendants(p.cmd.Process.Pid)...) {
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // with its signals
		fmt.Fprintf(&all, "%d %q\n%s\n", pid, command, status)
	}
	_ = p.cmd.Process.Signal(syscall.SIGABRT) // a program in Go then says what its goroutines do
	select {
	case <-p.ended:
	case <-time.After(time.Second):
	}
	return all.String() + p.stderr.String()
}

// soon is when all that was ended is gone, also on a busy machine. What would survive sleeps
// for longer.
func soon() time.Time { return time.Now().Add(testTimeout / 3) }

// allGone fails the test unless every process that had the stdout is gone by then:
// only so does it come to its end. It gives what was left to read.
func (p *process) allGone(t *testing.T, by time.Time) string {
	t.Helper()
	_ = p.pipe.SetReadDeadline(by)
	rest, err := io.ReadAll(p.out)
	if err != nil {
		t.Errorf("something has survived: %v", err)
	}
	return string(rest)
}

// stateOf returns the letter for the state of a process, "" if there is none.
func stateOf(pid int) string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return ""
	}
	_, rest, _ := strings.Cut(string(text), ") ")
	return rest[:1]
}

// alive reports whether a process runs, or could.
func alive(pid int) bool {
	state := stateOf(pid)
	return state != "" && state != "Z" && state != "X"
}
