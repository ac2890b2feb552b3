//go:build unix

package disk

import (
	"io/fs"
	"os"
	"syscall"
)

// KeepAccess gives f the owner, group and permissions of the file that f is about to replace, so
// that the same users can read it. Only root can keep another user's ownership. If the group cannot
// be kept either, the group's permissions are dropped, so that they do not pass to a different
// group.
func KeepAccess(f *os.File, old fs.FileInfo) error {
	mode := old.Mode().Perm()
	if stat, ok := old.Sys().(*syscall.Stat_t); ok {
		if f.Chown(int(stat.Uid), int(stat.Gid)) != nil && f.Chown(-1, int(stat.Gid)) != nil {
			mode = mode&^0o070 | mode&0o007<<3 // The new group gets the same permissions as other users.
		}
	}
	return f.Chmod(mode)
}
