// Package signum has the signals that package syscall lacks in a browser, so that the command line
// compiles for the playground.
package signum

import "syscall"

// These numbers are the same on Linux, macOS, the BSDs and Windows.
const (
	SIGHUP  syscall.Signal = 1
	SIGPIPE syscall.Signal = 13
)
