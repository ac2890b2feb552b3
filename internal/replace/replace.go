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
func File(path string, perm fs.FileMode, fill func(*os.File) error) error {
	if old, err := os.Lstat(path); err == nil && old.IsDir() {
		return &fs.PathError{Op: "replace", Path: path, Err: syscall.EISDIR}
	}
	tmp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name()) // has no effect after the rename
	_ = tmp.Chmod(perm)         // some file systems have no permissions
	KeepAccess(tmp, path)
	if err := errors.Join(fill(tmp), tmp.Sync(), tmp.Close()); err != nil {
		return err
	}
	return oserr.RetryWhileOpen(func() error { return os.Rename(tmp.Name(), path) })
}

// KeepAccess gives f the owner, group and permissions of the regular file at path, if there is one.
// On Linux, that includes its access control list (ACL). Whatever the caller may not set is left out
// in a way that lets no further user read f.
//
// If path is a symbolic link, f gains no permissions, because the link's target may rely on the
// protection of its own directory.
func KeepAccess(f *os.File, path string) {
	old, errOld := os.Stat(path)
	own, errOwn := f.Stat()
	if errOld != nil || errOwn != nil || !old.Mode().IsRegular() {
		return
	}
	mode := KeepOwner(f, old)
	if _, err := os.Readlink(path); err == nil {
		mode &= own.Mode()
	} else if mode != old.Mode().Perm() || !keepACL(f, path) {
		mode = withoutGroup(mode)
	}
	_ = f.Chmod(mode)
}

// KeepOwner gives f the owner and the group of old, as far as the caller may set them. It returns the
// permissions of old, which it reduces if f has a different group.
func KeepOwner(f *os.File, old fs.FileInfo) fs.FileMode {
	if !chownLike(f, old) {
		return withoutGroup(old.Mode().Perm())
	}
	return old.Mode().Perm()
}

// withoutGroup gives the group and the other users only the permissions that both have, so it no longer
// matters who is in the group.
func withoutGroup(mode fs.FileMode) fs.FileMode {
	group, others := mode>>3&0o7, mode&0o7
	both := group & others
	return mode&0o700 | both<<3 | both
}
