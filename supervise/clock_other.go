//go:build !linux

package supervise

import "time"

// MachineTime reads the wall clock, because no monotonic clock that all processes share is
// available on this platform.
func MachineTime() time.Duration { return time.Duration(time.Now().UnixNano()) }
