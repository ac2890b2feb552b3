//go:build !unix

package disk

import (
	"io/fs"
	"os"
)

// KeepAccess gives f the permissions of the file that it is about to replace.
func KeepAccess(f *os.File, old fs.FileInfo) error { return f.Chmod(old.Mode().Perm()) }
