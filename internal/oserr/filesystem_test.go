package oserr

import (
	"io/fs"
	"syscall"
	"testing"
)

// For example, open returns EINVAL for an invalid name.
func TestCannotLockOrMap_IgnoresErrorsOfOpeningAndWriting(t *testing.T) {
	for _, op := range []string{"open", "write"} {
		if err := (&fs.PathError{Op: op, Path: "raft.db", Err: syscall.EINVAL}); CannotLockOrMap(err) {
			t.Errorf("CannotLockOrMap(%v) is true, want false", err)
		}
	}
}
