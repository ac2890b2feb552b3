// Package dirsync makes the names in a directory durable. A flush of a file covers only its content, so a
// power failure could still undo the creation or the renaming of that file.
package dirsync

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"leasehold/internal/oserr"
)

// backupSemantics is FILE_FLAG_BACKUP_SEMANTICS, without which Windows opens no directory for writing.
const backupSemantics = 0x02000000

// Flush fsyncs a directory. It is a variable so that a test can observe the calls.
//
// On Windows, NTFS records a change of a name in its journal, which makes the change atomic, but it writes the
// journal later. Flush therefore calls FlushFileBuffers on the directory, which must be open for writing.
// Microsoft specifies this flush in [MS-FSA], "Server Requests Flushing Cached Data". It has not been tested
// with a power cut.
var Flush = func(path string) error {
	flags := os.O_RDONLY
	if runtime.GOOS == "windows" {
		flags = os.O_WRONLY | backupSemantics
	}
	dir, err := os.OpenFile(path, flags, 0)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// FlushAncestors makes the path of a new directory durable. It cannot tell which ancestors are new
// too, because an earlier process may have created them, so it fsyncs all of them. It skips an
// ancestor that this process may not read, or whose file system has no fsync.
func FlushAncestors(path string) error {
	path, err := Resolve(path)
	for err == nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
		err = Flush(path)
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) || oserr.Is(err, syscall.EINVAL) || oserr.Is(err, syscall.EROFS) {
			err = nil
		}
	}
	return err
}

// Resolve returns the absolute path of an existing file, without symbolic links.
func Resolve(path string) (string, error) {
	var err error
	if runtime.GOOS == "windows" {
		path, err = filepath.Abs(path)
	} else if !filepath.IsAbs(path) {
		// Abs would remove "link/.." as text, but Unix first follows the link, which may be in $PWD.
		var workingDir string
		workingDir, err = os.Getwd()
		path = workingDir + "/" + path
	}
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}
