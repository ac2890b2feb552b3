//go:build unix && !linux

package child

import "syscall"

// dieWithParent does nothing on systems other than Linux. There, a child detects the exit of its
// parent only because its standard input is closed.
func dieWithParent(*syscall.SysProcAttr) {}
