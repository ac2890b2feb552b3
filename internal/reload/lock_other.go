//go:build !unix

package reload

import "os"

// Lock does nothing on this platform, so users must not change a file concurrently.
func Lock(*os.File) {}
