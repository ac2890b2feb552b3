//go:build !linux

package boottime

import "time"

// Now returns 0, because the standard library offers no such clock on this platform.
func Now() time.Duration { return 0 }
