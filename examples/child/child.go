package child

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"
)

// mark is the environment variable that identifies a child process.
const mark = "LEASEHOLD_EXAMPLE_CHILD"

// Child is a process that runs this program.
type Child struct {
	cmd   *exec.Cmd
	stdin io.Closer
	ended chan struct{}
}

// Start runs the current program again with the given arguments. It calls line for each line of the
// child's standard output. The child shares the parent's standard error.
func Start(line func([]byte), args ...string) (*Child, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c := &Child{cmd: exec.Command(self, args...), ended: make(chan struct{})}
	c.cmd.Env = append(os.Environ(), mark+"=1")
	c.cmd.Stderr = os.Stderr
	// The child gets its own process group, so that Ctrl-C in the terminal reaches only the parent.
	// The parent then shuts its children down cleanly.
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	dieWithParent(c.cmd.SysProcAttr)
	if c.stdin, err = c.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := c.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	started := make(chan error)
	go c.run(out, line, started)
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start child process: %w", err)
	}
	return c, nil
}

// run starts the process, reads its output and waits for it to exit. Linux treats the thread that
// started a process as its parent (see dieWithParent), so this goroutine keeps its thread until the
// process has exited.
func (c *Child) run(out io.Reader, line func([]byte), started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := c.cmd.Start()
	started <- err
	if err != nil {
		return
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		line(lines.Bytes())
	}
	_ = c.cmd.Wait() // Stop reads the result from ProcessState
	close(c.ended)
}

// PID returns the process ID.
func (c *Child) PID() int { return c.cmd.Process.Pid }

// Ended returns a channel that is closed when the process has exited and all its output lines have
// been delivered.
func (c *Child) Ended() <-chan struct{} { return c.ended }

// Kill sends SIGKILL, like kill -9, so the process cannot clean up.
func (c *Child) Kill() { _ = c.cmd.Process.Kill() }

// Pause suspends the process with SIGSTOP. This simulates a long garbage collection or the
// migration of a virtual machine: the process does not notice the pause.
func (c *Child) Pause() { _ = c.cmd.Process.Signal(syscall.SIGSTOP) }

// Resume continues a paused process with SIGCONT.
func (c *Child) Resume() { _ = c.cmd.Process.Signal(syscall.SIGCONT) }

// Stop asks the process to exit and waits until it has exited. It kills the process if that takes
// longer than grace. Stop returns an error if the process did not exit cleanly.
func (c *Child) Stop(grace time.Duration) error {
	_ = c.stdin.Close()
	c.Resume() // a paused process would not notice the closed input
	late := time.AfterFunc(grace, c.Kill)
	defer late.Stop()
	<-c.ended
	if state := c.cmd.ProcessState; !state.Success() {
		return fmt.Errorf("process %d: %v", state.Pid(), state)
	}
	return nil
}

// IsThis reports whether the current process is a child. Tests must call it before anything else,
// because their children run the test binary again.
func IsThis() bool { return os.Getenv(mark) != "" }

// Context returns a context that is canceled when the parent calls [Child.Stop] or exits. Call it
// only in a child.
func Context(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	return ctx, cancel
}
