package supervise

import (
	"time"

	"golang.org/x/sys/unix"
)

// MachineTime reads a monotonic clock that all processes on this machine share. Go's monotonic time
// advances with the same clock.
func MachineTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		return 0 // it is always there
	}
	return time.Duration(t.Nano())
}
