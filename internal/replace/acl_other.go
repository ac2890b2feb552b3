//go:build !linux

package replace

import "os"

func setACL(*os.File, []byte) bool { return true }

func readACL(string) []byte { return nil }
