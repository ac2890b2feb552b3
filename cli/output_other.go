//go:build !unix

package cli

import "os"

// waitForClosedPipe returns false on these systems, where only the next write detects a closed
// pipe.
func waitForClosedPipe(*os.File) bool { return false }
