//go:build !windows

package disk

import "os"

// openToSync opens a directory for [syncDir].
func openToSync(path string) (*os.File, error) { return os.Open(path) }
