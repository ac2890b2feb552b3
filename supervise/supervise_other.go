//go:build !unix

package supervise

import (
	"errors"
	"syscall"

	"leasehold/client"
)

var forwarded []syscall.Signal

var errNoGroups = errors.New("exec and elect require an operating system with process groups")

// Run is not supported on this platform.
func Run(*client.Lease, *Signals, []string) (Result, error) { return Result{}, errNoGroups }

// Monitor is not supported on this platform.
func Monitor(*Signals, []string) (Status, error) { return Status{}, errNoGroups }

// Guard is not supported on this platform.
func Guard(*Signals, []string) error { return errNoGroups }
