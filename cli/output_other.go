//go:build !linux

package cli

import "os"

// waitForClosedPipe returns false on these systems, where only the next write detects a closed
// pipe. The poll of macOS does not watch a descriptor for which no events are requested.
func waitForClosedPipe(*os.File) bool { return false }
