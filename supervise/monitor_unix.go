//go:build unix

package supervise

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"
)

// groupDelay is how long a sender may take from exec to the monitor if it signals them one after the
// other, as systemd and timeout(1) do. A signal to the group needs no delay on Linux, where it
// reaches the younger process first.
const groupDelay = 20 * time.Millisecond

// monitor is the helper process between exec and the guard.
type monitor struct {
	signals  chan os.Signal
	received map[os.Signal]time.Time // when each came last
}

// Monitor is the main function of the monitor process, and returns the status with which that
// process should end. args are the arguments from the job.
func Monitor(signals *Signals, args []string) (Status, error) {
	signals.Forward()
	// The monitor has its own channel, because it could not tell whether a signal is still on its
	// way through the goroutine of Signals.
	m := &monitor{make(chan os.Signal, 16), make(map[os.Signal]time.Time)}
	notify(m.signals, slices.Concat(StopSignals, forwarded)...)
	if _, err := signals.jobStarts(); err != nil {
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

// receives reports whether this process has just received sig too. On a busy machine the signal can
// take any time to reach the channel, so receives waits for each step of the delivery.
func (m *monitor) receives(sig syscall.Signal) bool {
	if time.Since(m.received[sig]) <= repeatWindow {
		return true
	}
	asked := time.Now()
	time.Sleep(groupDelay)
	awaitDelivery(sig)
	// Stop returns only after the signals that Go's handler has seen are in their channels.
	barrier := make(chan os.Signal, 1)
	signal.Notify(barrier, sig)
	signal.Stop(barrier)
	for len(m.signals) > 0 {
		m.received[<-m.signals] = time.Now()
	}
	return m.received[sig].After(asked)
}
