//go:build unix

package supervise

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"
)

// guard is the helper process that starts the command, and kills all that is left of it.
type guard struct {
	origin  group // of the command, and of this process until it has started that
	command *exec.Cmd
	reports *os.File
	ended   chan struct{} // closed when the command has ended
	empty   chan struct{} // closed when no process is left
}

// readTime is what the guard needs to read what was written while it was paused. The guard's
// margin before the end of the shortest TTL, 100 ms, is more than twice that.
const readTime = time.Millisecond

// wakePeriod is the longest that the guard waits without reading the clock. Timers stop while the
// machine is suspended, so this bounds how long the command runs on after it resumes.
const wakePeriod = 100 * time.Millisecond

// forwarded are the signals that are forwarded besides StopSignals.
var forwarded = []syscall.Signal{syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH}

// Guard is the main function of the guard process. args are the arguments from the monitor.
func Guard(signals *Signals, args []string) error {
	// What ends others in the group must not end the guard. It is not ignored, since the
	// command would ignore it too.
	signals.forward(append([]syscall.Signal{syscall.SIGALRM}, forwarded...)...)
	if _, err := signals.jobStarts(); err != nil {
		return err
	}
	pipes, command, err := helperArguments(args, 2)
	if err != nil {
		return err
	}
	g := &guard{origin: ownGroup(), reports: pipes[1], ended: make(chan struct{}), empty: make(chan struct{})}
	orders := receive(pipes[0])
	adoptOrphans()
	deadline, more := futureDeadline(orders)
	if !more {
		return nil
	}
	message{word: reportStarting, number: int64(os.Getpid())}.send(g.reports)
	if err := g.start(command); err != nil {
		message{word: reportFailed, number: int64(err.Code), text: err.Error()}.send(g.reports)
		return nil
	}
	g.leaveGroup()
	g.handleOrders(orders, deadline, bootTime)
	if closed(g.empty) {
		message{word: reportFinished}.send(g.reports)
	}
	if g.killAll() {
		message{word: reportGone}.send(g.reports)
	}
	return nil
}

// futureDeadline waits for a deadline that has not passed. This process may have been stopped,
// and others with it, since one was sent. There will be no later one if the lease is lost.
func futureDeadline(orders <-chan message) (deadline time.Duration, more bool) {
	for order := range orders {
		if order.word == orderUntil && time.Duration(order.number) > bootTime() {
			return time.Duration(order.number), true
		}
	}
	return 0, false
}

// start starts the command, and reaps it and all orphans that come to this process.
func (g *guard) start(command []string) *StartError {
	started := make(chan error)
	go func() {
		// The signal of dieWithParent comes when the thread ends that started the
		// command, so that thread must do nothing else.
		runtime.LockOSThread()
		err := g.startProcess(command[0], command[1:])
		if errors.Is(err, syscall.ENOEXEC) && isText(g.command.Path) {
			// A script without #! is a shell script, as it is for a shell, cron and execvp(3).
			err = g.startProcess("/bin/sh", append([]string{"--", g.command.Path}, command[1:]...))
		}
		if err == nil {
			adoptCommand(g.command.Process.Pid)
			message{word: reportStarted, number: int64(g.command.Process.Pid)}.send(g.reports) // before its end is
		}
		started <- err
		if err == nil {
			g.reap()
		}
	}()
	if err := <-started; err != nil {
		return startError(command[0], err)
	}
	return nil
}

func (g *guard) startProcess(name string, args []string) error {
	g.command = exec.Command(name, args...)
	if errors.Is(g.command.Err, exec.ErrDot) { // a shell also searches the relative directories in PATH
		g.command.Err = nil
		g.command.Path = "./" + g.command.Path // a script finds its directory in $0
	}
	g.command.Stdin, g.command.Stdout, g.command.Stderr = os.Stdin, os.Stdout, os.Stderr
	g.command.SysProcAttr = &syscall.SysProcAttr{}
	dieWithParent(g.command.SysProcAttr)
	return g.command.Start()
}

// isText reports whether the first line of a file is free of zero bytes. It keeps a program for
// another architecture away from the shell.
func isText(name string) bool {
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, 256))
	line, _, _ := bytes.Cut(head, []byte("\n"))
	return err == nil && bytes.IndexByte(line, 0) < 0
}

// reap returns when no process of the job is left.
func (g *guard) reap() {
	defer close(g.empty)
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		if errors.Is(err, syscall.ECHILD) {
			g.waitForOrphans()
			return
		}
		// After the command's end, its process ID may belong to another process of the job.
		if pid == g.command.Process.Pid && !closed(g.ended) && (status.Exited() || status.Signaled()) {
			close(g.ended) // before exec can respond to the report
			message{word: reportEnded, number: int64(status)}.send(g.reports)
		}
	}
}

// handleOrders returns when no process is left, or when all processes must be killed because the
// last deadline has passed or there are no more orders.
func (g *guard) handleOrders(orders <-chan message, deadline time.Duration, now func() time.Duration) {
	for {
		// A timer may be late, after a pause for example. So after each wait it is the
		// clock that decides. But if it was this process alone that was paused, a newer
		// deadline lies in the pipe, or the job has ended long ago.
		left := deadline - now()
		select {
		case <-time.After(min(max(left, readTime), wakePeriod)):
			if left <= 0 {
				message{word: reportLate}.send(g.reports)
				return
			}
		case <-g.empty:
			return
		case order, more := <-orders:
			if !more {
				return
			}
			sig := syscall.Signal(order.number)
			switch order.word {
			case orderUntil:
				deadline = time.Duration(order.number)
			case orderForward:
				if closed(g.ended) && endsGrace(sig) {
					message{word: reportMissed, number: order.number}.send(g.reports)
				} else {
					g.signalGroup(sig)
				}
			case orderAll:
				if sig == syscall.SIGTERM && closed(g.ended) {
					message{word: reportLeft, text: describe(g.members())}.send(g.reports)
				}
				g.signalAll(sig)
			}
		}
	}
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
