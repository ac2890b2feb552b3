//go:build unix && !linux

package supervise

import "time"

// The wall clock, which MachineTime reads here, already counts the time of a suspension.

func suspendedTime() time.Duration { return 0 }
func bootTime() time.Duration      { return MachineTime() }
