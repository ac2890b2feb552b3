// Package process starts, pauses and kills other programs, and chooses free ports for them. Start
// reading at [Start].
package process

import (
	"context"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
)

// Process is a running program. It leads a process group, so that signals also reach its children:
// the command may be a wrapper, such as "go run" or a shell script.
type Process struct {
	cmd    *exec.Cmd
	output tail
	exited chan struct{}
}

// Start starts a command and records the end of its standard error. A writer in cmd.Stderr receives
// a copy, except that a file is passed to the process directly and nothing is recorded. The standard
// output joins the standard error, unless the caller has set cmd.Stdout.
func Start(cmd *exec.Cmd) (*Process, error) { return start(cmd, true) }

// StartSingle is like [Start], for a program that has no children. Only Linux can kill a process together
// with its parent. Elsewhere, this process stays in its parent's group, so that Ctrl-C reaches both.
func StartSingle(cmd *exec.Cmd) (*Process, error) { return start(cmd, runtime.GOOS == "linux") }

func start(cmd *exec.Cmd, ownGroup bool) (*Process, error) {
	p := &Process{cmd: cmd, exited: make(chan struct{})}
	switch w := cmd.Stderr.(type) {
	case nil:
		cmd.Stderr = &p.output
	case *os.File:
	default:
		cmd.Stderr = io.MultiWriter(&p.output, w)
	}
	if cmd.Stdout == nil {
		cmd.Stdout = cmd.Stderr
	}
	if cmd.SysProcAttr = nil; ownGroup {
		cmd.SysProcAttr = processAttributes()
	}
	cmd.WaitDelay = time.Second // a child that outlives the process may keep its output open
	started := make(chan error)
	go func() {
		// Linux kills the process when the thread that started it ends, so keep that thread.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(p.exited)
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // the result is in cmd.ProcessState
			p.signalGroup(sigKill)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// PID returns the ID of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done returns a channel that is closed when the process has exited and its output is complete.
func (p *Process) Done() <-chan struct{} { return p.exited }

// Exited reports whether the process has exited.
func (p *Process) Exited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// Wait waits until the process has exited. If ctx ends first, it kills the process.
func (p *Process) Wait(ctx context.Context) {
	select {
	case <-p.exited:
	case <-ctx.Done():
		p.Kill()
	}
}

// State says how the process ended. Call it only after the process has exited.
func (p *Process) State() *os.ProcessState { return p.cmd.ProcessState }

// Output returns up to n of the last lines that were recorded.
func (p *Process) Output(n int) []string { return p.output.lines(n) }

// Pause freezes the process with SIGSTOP.
func (p *Process) Pause() { p.signal(sigStop) }

// Resume lets a paused process continue.
func (p *Process) Resume() { p.signal(sigCont) }

// Kill ends the process with SIGKILL, and waits until it has exited.
func (p *Process) Kill() {
	p.signal(sigKill)
	<-p.exited
}

// Stop sends SIGTERM and waits until the process has exited. It kills the process after grace.
func (p *Process) Stop(grace time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	p.signal(sigTerm)
	p.Wait(ctx)
}

// Environment returns this process's environment without the variables that configure leasehold,
// which could point a program at one of the user's own clusters.
func Environment() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "LEASEHOLD_") })
}

// signal does nothing once the process has exited, because its ID may have been reused.
func (p *Process) signal(s signal) {
	if !p.Exited() {
		p.signalGroup(s)
	}
}

// tail is a writer that keeps only the end of its input.
type tail struct {
	mu   sync.Mutex // guards text
	text []byte
}

func (t *tail) Write(b []byte) (int, error) {
	const keep = 16 << 10 // enough for a report of the race detector
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	t.text = t.text[max(len(t.text)-keep, 0):]
	return len(b), nil
}

// lines returns up to n of the last lines.
func (t *tail) lines(n int) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := strings.FieldsFunc(string(t.text), func(r rune) bool { return r == '\n' || r == '\r' })
	return all[max(len(all)-n, 0):]
}
