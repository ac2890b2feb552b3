//go:build unix

package supervise

import (
	"fmt"
	"syscall"
)

// maxSignal is the highest signal number on Linux. An exit code such as 255 stands for no signal.
const maxSignal = 64

// whyInterrupted returns why a job that has its result did not end in order, or "" if it did.
func (j *job) whyInterrupted() string {
	command := StatusOf(j.status) // the result may instead show a signal that has ended the grace period
	switch {
	case j.lost != nil:
		return "the lease is lost"
	case !j.finished && !j.killOrdered:
		return "a helper process has died"
	case isCrash(command) && command.Signal != 0:
		return fmt.Sprintf("signal %d (%v) has ended the command", command.Signal, command.Signal)
	case isCrash(command):
		return fmt.Sprintf("the command has exited with %d, a shell's code for signal %d", command.Code, command.Code-ExitSignal)
	case !j.finished && j.forced: // the command was a script, for example, which the first signal has ended
		return "a second signal has ended the job"
	}
	return ""
}

// isCrash reports whether a signal has ended a command, other than those that usually stop a program.
// It uses the exit code, which also shows a signal that has ended the last process of a shell script.
func isCrash(s Status) bool {
	switch sig := syscall.Signal(s.Code - ExitSignal); sig {
	case syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGPIPE:
		return false
	default:
		return 0 < sig && sig <= maxSignal
	}
}
