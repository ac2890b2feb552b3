//go:build !unix

package replace

import "io/fs"

func ownerOf(fs.FileInfo) (owner, group int) { return -1, -1 }
