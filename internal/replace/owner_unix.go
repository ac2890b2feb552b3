//go:build unix

package replace

import (
	"io/fs"
	"os"
	"syscall"
)

// chownLike gives f the owner and the group of old, and reports whether f now has that group. Only
// root can give a file to another user.
func chownLike(f *os.File, old fs.FileInfo) bool {
	stat, ok := old.Sys().(*syscall.Stat_t)
	return !ok || f.Chown(int(stat.Uid), int(stat.Gid)) == nil || f.Chown(-1, int(stat.Gid)) == nil
}
