//go:build unix

package supervise

import (
	"os"
	"syscall"
	"time"
)

// groupDelay is how long a signal may take from one process of a group to the next.
const groupDelay = 20 * time.Millisecond

// monitor is the helper process between exec and the guard.
type monitor struct {
	signals  <-chan syscall.Signal
	received map[syscall.Signal]time.Time // when each came last
}

// Monitor is the main function of the monitor process, and returns the status with which that
// process should end. args are the arguments from the job.
func Monitor(signals *Signals, args []string) (Status, error) {
	signals.Forward()
	arriving, err := signals.jobStarts()
	if err != nil {
		return Status{}, err
	}
	pipes, command, err := helperArguments(args, 3)
	if err != nil {
		return Status{}, err
	}
	adoptOrphans()
	guard, err := helper(GuardCommand, pipes[1:], command)
	if err != nil {
		return Status{}, err
	}
	guard.SysProcAttr = guardAttributes()
	if err := guard.Start(); err != nil {
		return Status{}, err
	}
	_ = pipes[1].Close()
	syscall.CloseOnExec(int(pipes[2].Fd()))
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = guard.Wait()
	}()
	m := &monitor{arriving, make(map[syscall.Signal]time.Time)}
	m.answer(receive(pipes[0]), pipes[2], ended)
	if killRemaining(guard.Process.Pid) {
		message{word: reportGone}.send(pipes[2])
	}
	select {
	case <-ended:
		return StatusOf(guard.ProcessState.Sys().(syscall.WaitStatus)), nil
	default: // it is dead, and reaping it takes long
		return Status{}, nil
	}
}

// answer answers questions about signals until the guard has ended, or is to be killed.
func (m *monitor) answer(questions <-chan message, reports *os.File, ended <-chan struct{}) {
	for {
		select {
		case sig := <-m.signals:
			m.received[sig] = time.Now()
		case question, more := <-questions:
			if !more {
				return
			}
			if !m.receives(syscall.Signal(question.number)) {
				message{word: reportAlone, number: question.number}.send(reports)
			}
		case <-ended:
			return
		}
	}
}

// receives reports whether this process, too, has just got a signal, or gets it now.
func (m *monitor) receives(sig syscall.Signal) bool {
	late := time.After(groupDelay)
	for time.Since(m.received[sig]) > repeatWindow {
		select {
		case other := <-m.signals:
			m.received[other] = time.Now()
		case <-late:
			return false
		}
	}
	return true
}
