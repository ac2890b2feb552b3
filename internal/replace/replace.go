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

// File atomically replaces the file at path with the content that fill writes. The new file keeps the
// access of the previous file; see [KeepAccess]. If there is none, it has the permissions perm. It also
// has them if they let everyone read, and the previous readers could otherwise lose access.
//
// A symbolic link is replaced, not followed, so that the owner of a directory cannot make root overwrite
// other files. The link's target counts as the previous file.
func File(path string, perm fs.FileMode, fill func(*os.File) error) error {
	return write(path, func(f *os.File) error {
		usePerm := true
		if old, err := os.Stat(path); err == nil && old.Mode().IsRegular() {
			complete, _ := KeepAccess(f, path, old) // some file systems have no permissions
			usePerm = !complete && perm&0o004 != 0
		}
		if usePerm {
			_ = f.Chmod(perm)
		}
		return fill(f)
	})
}

// Secret is like [File] with the permissions 600. In the place of a symbolic link, however, only the
// target's owner can read the new file, because the target may rely on the protection of its directory.
func Secret(path string, fill func(*os.File) error) error {
	if _, err := os.Readlink(path); err != nil {
		return File(path, 0o600, fill)
	}
	return write(path, func(f *os.File) error {
		if target, err := os.Stat(path); err == nil {
			_ = f.Chown(ownerOf(target)) // only root can give a file away
		}
		return fill(f)
	})
}

// write fills and fsyncs a temporary file, which has the permissions 600, and then renames it to path.
func write(path string, fill func(*os.File) error) error {
	if old, err := os.Lstat(path); err == nil && old.IsDir() {
		return &fs.PathError{Op: "replace", Path: path, Err: syscall.EISDIR}
	}
	tmp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name()) // has no effect after the rename
	if err := errors.Join(fill(tmp), tmp.Sync(), tmp.Close()); err != nil {
		return err
	}
	return oserr.RetryWhileOpen(func() error { return os.Rename(tmp.Name(), path) })
}

// unmappedGroup is the ID that Linux reports for every group that a user namespace lacks. Two files with
// this ID may have different groups, which matters if the group has permissions of its own.
const unmappedGroup = 65534

// KeepAccess gives f the owner, group and permissions of old, which is the file at path. On Linux, that
// includes its access control list (ACL). If the caller may not set all of these, complete is false, and
// no user but the caller gains access. An error means that the permissions could not be set.
func KeepAccess(f *os.File, path string, old fs.FileInfo) (complete bool, err error) {
	owner, group := ownerOf(old)
	mode, acl := old.Mode().Perm(), readACL(path)
	// A chown that would change nothing is omitted, because a sandbox may kill the process for any chown.
	var hasOwner, hasGroup bool
	if info, err := f.Stat(); err == nil && owner != -1 {
		newOwner, newGroup := ownerOf(info)
		mayDiffer := group == unmappedGroup && (acl != nil || mode != withoutGroup(mode))
		hasOwner, hasGroup = newOwner == owner, newGroup == group && !mayDiffer
	}
	sameGroup := (hasGroup || f.Chown(-1, group) == nil) && setACL(f, acl)
	switch {
	case sameGroup:
	case acl != nil:
		mode &= 0o700 // the ACL may have excluded any user
	default:
		mode = withoutGroup(mode)
	}
	err = f.Chmod(mode)
	if !hasOwner && f.Chown(owner, -1) != nil { // last, because the caller may not be able to change f afterwards
		return false, f.Chmod(mode | 0o400) // the caller is the owner now
	}
	return sameGroup, err
}

// withoutGroup gives the group and the other users only the permissions that both have, so it no longer
// matters who is in the group.
func withoutGroup(mode fs.FileMode) fs.FileMode {
	group, others := mode>>3&0o7, mode&0o7
	both := group & others
	return mode&0o700 | both<<3 | both
}
