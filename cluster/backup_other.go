//go:build !unix

package cluster

import (
	"io/fs"
	"os"
)

// keepAccess gives f the permissions of the file that it is about to replace.
func keepAccess(f *os.File, old fs.FileInfo) error { return f.Chmod(old.Mode().Perm()) }
