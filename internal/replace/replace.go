// Package replace replaces a file so that a failure leaves the previous file intact, and so that the
// same users can read the new file.
package replace

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"leasehold/internal/oserr"
)

// File writes and fsyncs a temporary file with fill, and then renames it to path. The new file keeps
// the access of the previous file; see [KeepAccess]. If there is none, it has the permissions perm.
// It also has them if they let everyone read, and the previous readers could otherwise lose access.
func File(path string, perm fs.FileMode, fill func(*os.File) error) error {
	if old, err := os.Lstat(path); err == nil && old.IsDir() {
		return &fs.PathError{Op: "replace", Path: path, Err: syscall.EISDIR}
	}
	tmp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name()) // has no effect after the rename
	usePerm := true
	if old, err := os.Stat(path); err == nil && old.Mode().IsRegular() {
		complete, _ := KeepAccess(tmp, path, old) // some file systems have no permissions
		usePerm = !complete && perm&0o004 != 0
	}
	if usePerm {
		_ = tmp.Chmod(perm)
	}
	if err := errors.Join(fill(tmp), tmp.Sync(), tmp.Close()); err != nil {
		return err
	}
	return oserr.RetryWhileOpen(func() error { return os.Rename(tmp.Name(), path) })
}

// Target follows the symbolic links in path if they lead to a regular file. Otherwise it returns path.
// [File] itself replaces a link, not its target.
func Target(path string) string {
	target, errLinks := filepath.EvalSymlinks(path)
	if info, err := os.Stat(target); errLinks == nil && err == nil && info.Mode().IsRegular() {
		return target
	}
	return path
}

// KeepAccess gives f the owner, group and permissions of old, which is the file at path. On Linux, that
// includes its access control list (ACL). If the caller may not set all of these, complete is false, and
// no further user can read f. An error means that the permissions could not be set.
func KeepAccess(f *os.File, path string, old fs.FileInfo) (complete bool, err error) {
	owner, group := ownerOf(old)
	mode := old.Mode().Perm()
	sameGroup := f.Chown(-1, group) == nil && keepACL(f, path)
	if !sameGroup {
		mode = withoutGroup(mode)
	}
	err = f.Chmod(mode)
	sameOwner := f.Chown(owner, -1) == nil // last, because the caller may not be able to change f afterwards
	return sameGroup && sameOwner, err
}

// withoutGroup gives the group and the other users only the permissions that both have, so it no longer
// matters who is in the group.
func withoutGroup(mode fs.FileMode) fs.FileMode {
	group, others := mode>>3&0o7, mode&0o7
	both := group & others
	return mode&0o700 | both<<3 | both
}
