package supervise

import (
	"time"

	"golang.org/x/sys/unix"
)

// suspendedTime returns how long this machine has been suspended since it booted, which
// MachineTime does not count.
func suspendedTime() time.Duration {
	// A pause between the two readings makes the difference too small, and with it a deadline too
	// early. It is unlikely to happen twice.
	first := bootTime() - MachineTime()
	return max(first, bootTime()-MachineTime())
}

// bootTime is MachineTime plus suspendedTime. The guard's deadlines are in this time, because the
// servers' clocks keep running while this machine sleeps.
func bootTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return MachineTime()
	}
	return time.Duration(t.Nano())
}
