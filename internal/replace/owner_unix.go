//go:build unix

package replace

import (
	"io/fs"
	"syscall"
)

// ownerOf returns the IDs of a file's owner and group, or -1 if they are unknown.
func ownerOf(file fs.FileInfo) (owner, group int) {
	if stat, ok := file.Sys().(*syscall.Stat_t); ok {
		return int(stat.Uid), int(stat.Gid)
	}
	return -1, -1
}
