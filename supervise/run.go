package supervise

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"syscall"
	"time"

	"leasehold/client"
)

// DefaultGrace is the grace period that exec and elect pass to [Run] by default.
const DefaultGrace = 5 * time.Second

// Run runs a command while a lease is held. It returns when the command and all processes
// that it started have ended. Processes that outlive the command by more than grace are terminated.
// An error means that the command was not started, which is always the case on systems other than
// Unix.
//
// After a loss, a crash of the command, the kill that a second signal causes, or the death of a helper
// process, [client.Lease.Release] leaves a grant with a lock delay to expire.
func Run(l *client.Lease, signals *Signals, command []string, grace time.Duration) (Result, error) {
	return run(l, signals, command, grace)
}

// Status describes how a process ended, using the conventions of a shell.
type Status struct {
	Code   int            // the exit code, or ExitSignal + n if signal n ended the process
	Signal syscall.Signal // the signal that ended the process, or 0 if it exited
}

// ExitSignal is what a shell adds to the number of the signal that has ended a process.
const ExitSignal = 128

// Result describes how a command under a lease ended.
type Result struct {
	Status
	Lost   error  // why the command was terminated, or nil if it ended by itself
	Gone   bool   // no process of the command is still running
	CutOff string // a message for the user if remaining processes had to be ended by signals, or ""
}

// StartError reports that a command could not be started.
type StartError struct {
	Code int // a shell's exit code for this error: 127 if the command does not exist, else 126
	Err  error
}

func (e *StartError) Error() string { return e.Err.Error() }
func (e *StartError) Unwrap() error { return e.Err }

// CheckCommand returns a *StartError if name is not an executable command. Like a shell, it also
// searches the relative directories in PATH.
func CheckCommand(name string) error {
	if _, err := exec.LookPath(name); err != nil && !errors.Is(err, exec.ErrDot) {
		return startError(name, err)
	}
	return nil
}

func startError(name string, err error) *StartError {
	code := 126
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		code = 127
	}
	if inner, ok := errors.AsType[*exec.Error](err); ok {
		err = inner.Err
	}
	return &StartError{Code: code, Err: fmt.Errorf("%s: %w", name, err)}
}

// These hidden leasehold commands run the helper processes of a job. They call Monitor and Guard.
const (
	MonitorCommand = "monitor"
	GuardCommand   = "guard"
)

// ErrNotByHand is returned by Monitor and Guard if their process was not started by a job.
var ErrNotByHand = errors.New("this command is internal to exec and elect and cannot be run directly")
