//go:build !linux

package replace

import "os"

func keepACL(*os.File, string) bool { return true }
