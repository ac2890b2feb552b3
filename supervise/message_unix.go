//go:build unix

package supervise

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// message is a line between exec, the monitor and the guard.
type message struct {
	word   string
	number int64
	text   string
}

const (
	// Of exec to the monitor. When there will be no more, all is killed.
	askAlone = "alone?" // was signal number for exec alone, or for the whole group?

	// Orders of exec to the guard. When there will be no more, all is killed.
	orderUntil   = "until"   // at number, a bootTime in nanoseconds, all is killed
	orderForward = "forward" // signal number is for the command, and for its processes in the group
	orderAll     = "all"     // signal number is for every process

	// Reports of the guard.
	reportStarting = "starting" // the command may run from now on; number is the guard's process
	reportStarted  = "started"  // number is the command's process; exec passes this report on to the monitor
	reportFailed   = "failed"   // the command cannot be run: exit code and why
	reportLate     = "late"     // the time has come, all is being killed
	reportEnded    = "ended"    // the command has ended: its wait status
	reportMissed   = "missed"   // signal number came after the command's exit, and should end the grace period
	reportLeft     = "left"     // text names the processes that outlived the command and are now sent TERM
	reportFinished = "finished" // every process has ended without a KILL

	// Reports of the monitor.
	reportAlone = "alone" // signal number was for exec alone

	// Reports of either.
	reportGone = "gone" // nothing is left of the command
)

func (m message) String() string { return fmt.Sprintf("%s %d %q\n", m.word, m.number, m.text) }

// send ignores errors: a reader that is gone is noticed elsewhere.
func (m message) send(to io.Writer) { _, _ = io.WriteString(to, m.String()) }

// offer writes a message without waiting. It is lost if the reader is gone, or has been
// stopped for a thousand messages.
func (m message) offer(to *os.File) {
	line := []byte(m.String())
	if pipe, err := to.SyscallConn(); err == nil {
		_ = pipe.Write(func(fd uintptr) (done bool) {
			_, _ = unix.Write(int(fd), line)
			return true
		})
	}
}

// receive returns a channel of the messages, which is closed when there are no more.
func receive(from io.Reader) <-chan message {
	messages := make(chan message, 16)
	go func() {
		defer close(messages)
		for lines := bufio.NewScanner(from); lines.Scan(); {
			var m message
			if _, err := fmt.Sscanf(lines.Text(), "%s %d %q", &m.word, &m.number, &m.text); err != nil {
				return
			}
			messages <- m
		}
	}()
	return messages
}

// pipe carries messages in one direction.
type pipe struct{ r, w *os.File }

func openPipes(n int) ([]pipe, error) {
	pipes := make([]pipe, n)
	for i := range pipes {
		var err error
		if pipes[i].r, pipes[i].w, err = os.Pipe(); err != nil {
			for _, p := range pipes[:i] {
				closeAll(p.r, p.w)
			}
			return nil, err
		}
	}
	return pipes, nil
}

func closeAll(files ...*os.File) {
	for _, f := range files {
		_ = f.Close()
	}
}

// helper returns a process of leasehold that runs a hidden command, with pipes and the
// command of the job as its arguments. The pipes keep their numbers: those from 3 on may be
// files that the caller has opened for the command.
func helper(name string, pipes []*os.File, command []string) (*exec.Cmd, error) {
	self, err := ownProgram()
	if err != nil {
		return nil, fmt.Errorf("find the leasehold executable: %w", err)
	}
	args := []string{name, "--"}
	for _, f := range pipes {
		fd := f.Fd()
		if _, err := unix.FcntlInt(fd, unix.F_SETFD, 0); err != nil {
			return nil, fmt.Errorf("pass a pipe to a helper process: %w", err)
		}
		args = append(args, strconv.Itoa(int(fd)))
	}
	c := exec.Command(self, append(args, command...)...)
	c.Args[0] = "leasehold"
	c.Stdin, c.Stdout, c.Stderr = os.Stdin, os.Stdout, os.Stderr
	return c, nil
}

// helperArguments returns the pipes and the command that helper has passed.
func helperArguments(args []string, pipes int) (files []*os.File, command []string, err error) {
	if len(args) <= pipes {
		return nil, nil, ErrNotByHand
	}
	for _, arg := range args[:pipes] {
		fd, err := strconv.Atoi(arg)
		if err != nil {
			return nil, nil, ErrNotByHand
		}
		var is unix.Stat_t
		if err := unix.Fstat(fd, &is); err != nil || is.Mode&unix.S_IFMT != unix.S_IFIFO {
			return nil, nil, ErrNotByHand
		}
		syscall.CloseOnExec(fd)
		files = append(files, os.NewFile(uintptr(fd), arg))
	}
	return files, args[pipes:], nil
}

// StatusOf returns how a process ended.
func StatusOf(status syscall.WaitStatus) Status {
	if status.Signaled() {
		return Status{Code: ExitSignal + int(status.Signal()), Signal: status.Signal()}
	}
	return Status{Code: status.ExitStatus()}
}
