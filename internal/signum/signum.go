// Package signum has the signals and names that package syscall lacks in a browser, so that the
// command line works in the playground.
package signum

import "syscall"

// These numbers are the same on Linux, macOS, the BSDs and Windows.
const (
	SIGHUP  syscall.Signal = 1
	SIGPIPE syscall.Signal = 13
)

// Name is like sig.String, but also names the signals that the playground sends. It compares numbers
// because syscall.SIGTERM is 6 in a browser.
func Name(sig syscall.Signal) string {
	switch sig {
	case 2:
		return "interrupt"
	case 15:
		return "terminated"
	}
	return sig.String()
}
