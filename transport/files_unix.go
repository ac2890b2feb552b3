//go:build unix

package transport

import (
	"math"

	"golang.org/x/sys/unix"
)

// openFiles returns the maximum number of file descriptors that this process may have open.
func openFiles() int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil || limit.Cur > math.MaxInt32 {
		return math.MaxInt32
	}
	return int(limit.Cur)
}
