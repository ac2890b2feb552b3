//go:build unix

package supervise

import (
	"fmt"
	"strings"
	"syscall"
	"time"
)

// A command may exit before the rest of its job. For example, a shell does not wait for a process
// substitution or a background process. Exec therefore moves a job through these states, and
// renews the lease in all of them:
//
//	state         lasts until                                     next state
//	running       the command exits                               grace
//	grace         the grace period ends, or a signal ends it      terminating: TERM is sent
//	terminating   killAt                                          killing: KILL is sent
//	killing       no process is left, or exec gives up
//
// In any state, the job is complete as soon as the guard finds no process left. If the lease is lost
// or about to be lost, a job in the first two states moves to terminating. A second INT or TERM, or
// the death of exec or a helper, moves any job to killing. The guard knows nothing of these states.
// It enforces the lease's deadline as long as any process is left, so a paused exec cannot extend
// the grace period beyond the lease.
//
// These events can race:
//
//   - The last process exits while exec orders TERM or KILL. Only the guard knows whether a signal
//     still found a process, so the result is based on the guard's reports and not on exec's orders.
//   - The lease is lost while the job is terminating. killAt only ever moves to an earlier time, and
//     TERM is not sent again.
//   - A signal to the whole group ends the command, and the guard's report reaches exec before
//     exec's own copy of the signal. That signal must not also end the grace period. After the
//     report, exec therefore handles all signals that were sent so far, which usually takes a few
//     milliseconds. These signals and their repetitions end the grace period only if they were sent
//     to exec alone. Exec cannot tell them from a signal that the command has handled by exiting.
//   - A signal to the whole group ends the remaining processes during the grace period, and the
//     guard's report again arrives first. The job must not count as a success, so after a job that
//     has used its grace period, exec checks for its own copy.
//   - Exec forwards a signal to a command that has just exited. The guard reports that the signal
//     has missed the command, and the signal then ends the grace period.

// killDelay is the longest time for which a terminating job continues after the command has exited.
// It also applies after a revoke, when the lease may already have another holder.
const killDelay = 2 * time.Second

// endsGrace reports whether sig ends a grace period. HUP does not, because it may be a request
// to reload.
func endsGrace(sig syscall.Signal) bool {
	return sig == syscall.SIGINT || sig == syscall.SIGTERM || sig == syscall.SIGQUIT
}

// enforceGrace terminates the job if its grace period has ended. It returns the earlier of next and
// the time at which it must be called again.
func (j *job) enforceGrace(now, next time.Time) time.Time {
	if !j.ended() {
		return next
	}
	if end := j.endTime.Add(j.grace); j.killAt.IsZero() && now.Before(end) {
		return earlier(end, next)
	}
	j.terminate(now.Add(killDelay))
	return next
}

// interrupt ends the grace period early because of a signal.
func (j *job) interrupt(sig syscall.Signal) {
	if j.killAt.IsZero() {
		j.interrupted = sig
		j.terminate(time.Now().Add(killDelay))
	}
}

// followsExit reports whether sig ends the grace period and cannot have caused the command's exit.
func (j *job) followsExit(sig syscall.Signal) bool {
	return j.caughtUp && endsGrace(sig) && time.Since(j.signalled) > repeatWindow
}

// awaitInterrupt records a signal that may have ended the remaining processes directly.
func (j *job) awaitInterrupt(signals *Signals, arriving <-chan syscall.Signal) {
	signals.flush()
	for len(arriving) > 0 {
		if sig := <-arriving; j.followsExit(sig) {
			j.interrupted = sig
		}
	}
}

// cutOff describes the signals that ended remaining processes, or returns "" if there were none.
func (j *job) cutOff() string {
	if j.left == "" {
		if j.finished || !j.gone {
			return ""
		}
		return "sent SIGKILL to the command's remaining processes"
	}
	text := "sent SIGTERM"
	if !j.finished {
		text += " and then SIGKILL"
	}
	text += " to processes that were still running after the command had exited: " + j.left
	if j.lost == nil && j.interrupted == 0 {
		text += fmt.Sprintf(". To give them more than %v, use --grace", j.grace)
	}
	return text
}

// process identifies a process in a message for the user.
type process struct {
	pid  int
	name string
}

// describe names the first few processes, or returns "" if there are none.
func describe(processes []process) string {
	const named = 5
	var names []string
	for _, p := range processes[:min(len(processes), named)] {
		names = append(names, fmt.Sprintf("%q (pid %d)", p.name, p.pid))
	}
	if len(processes) > named {
		names = append(names, fmt.Sprintf("and %d more", len(processes)-named))
	}
	return strings.Join(names, ", ")
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
