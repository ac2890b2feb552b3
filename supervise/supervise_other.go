//go:build !unix

package supervise

import (
	"errors"
	"syscall"
	"time"

	"leasehold/client"
)

var forwarded []syscall.Signal

var errNoGroups = errors.New("exec and elect require an operating system with process groups")

func sessionLeaderRuns() bool { return false }

func run(*client.Lease, *Signals, []string, time.Duration) (Result, error) {
	return Result{}, errNoGroups
}

// Monitor is not supported on this platform.
func Monitor(*Signals, []string) (Status, error) { return Status{}, errNoGroups }

// Guard is not supported on this platform.
func Guard(*Signals, []string) error { return errNoGroups }
