package cli

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// waitForClosedPipe blocks until the reading end of a pipe is closed, and then returns true. For a
// regular file, it never returns true.
func waitForClosedPipe(file *os.File) bool {
	for {
		// Even if no events are requested, poll reports errors and a closed other end.
		watched := []unix.PollFd{{Fd: int32(file.Fd())}}
		_, err := unix.Poll(watched, -1)
		if err == nil {
			return watched[0].Revents&unix.POLLNVAL == 0
		}
		if !errors.Is(err, unix.EINTR) {
			return false
		}
	}
}
