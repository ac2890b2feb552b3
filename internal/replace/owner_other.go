//go:build !unix

package replace

import (
	"io/fs"
	"os"
)

func chownLike(*os.File, fs.FileInfo) bool { return true }
