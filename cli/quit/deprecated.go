// Package quit holds back a SIGQUIT that arrives while the program is starting.
//
// Deprecated: Use leasehold/supervise/quit.
package quit

import (
	"os"
	"syscall"

	"leasehold/supervise/quit"
)

// Release stops holding back SIGQUIT, and reports whether the signal has arrived.
//
// Deprecated: Use [quit.Release].
func Release() bool { return quit.Release() }

// Default restores the default action of SIGQUIT, and raises the signal again if it has arrived.
//
// Deprecated: Call [quit.Release], and exit if it returns true.
func Default() error {
	if !quit.Release() {
		return nil
	}
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		return err
	}
	return self.Signal(syscall.SIGQUIT)
}
