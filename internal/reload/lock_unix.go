//go:build unix

package reload

import (
	"os"

	"golang.org/x/sys/unix"
)

// Lock takes an exclusive advisory lock on a file or directory, and holds it until f is closed. On
// a network file system that does not support locks, it does nothing.
func Lock(f *os.File) { _ = unix.Flock(int(f.Fd()), unix.LOCK_EX) }
