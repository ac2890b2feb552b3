//go:build !unix

package transport

import "math"

// openFiles returns the maximum number of file descriptors that this process may have open.
func openFiles() int { return math.MaxInt32 }
