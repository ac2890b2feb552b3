//go:build unix

package supervise

import (
	"os"
	"syscall"
	"time"
)

// groupDelay is how long a sender may take from exec to the monitor if it signals them one after the
// other, as systemd and timeout(1) do. A signal to the group needs no delay on Linux, where it
// reaches the younger process first.
const groupDelay = 20 * time.Millisecond

// monitor is the helper process between exec and the guard.
type monitor struct {
	signals  *Signals
	arriving <-chan syscall.Signal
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
	guard.SysProcAttr = prepareGuard()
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
	m := &monitor{signals, arriving, make(map[syscall.Signal]time.Time)}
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
		case sig := <-m.arriving:
			m.received[sig] = time.Now()
		case question, more := <-questions:
			if !more {
				return
			}
			if question.word == reportStarted {
				adoptCommand(int(question.number))
			} else if !sharesGroup || !m.receives(syscall.Signal(question.number)) {
				message{word: reportAlone, number: question.number}.send(reports)
			}
		case <-ended:
			return
		}
	}
}

// receives reports whether this process has just received sig too.
func (m *monitor) receives(sig syscall.Signal) bool {
	if time.Since(m.received[sig]) <= repeatWindow {
		return true
	}
	asked := time.Now()
	time.Sleep(groupDelay)
	m.signals.flush()
	for len(m.arriving) > 0 {
		m.received[<-m.arriving] = time.Now()
	}
	return m.received[sig].After(asked)
}
