// Package boottime reads the monotonic clock that keeps counting while the machine is suspended.
package boottime

import (
	"syscall"
	"time"
	"unsafe"
)

// Now returns CLOCK_BOOTTIME, or 0 if it cannot be read. It does not use golang.org/x/sys, because the
// client may import only the standard library.
func Now() time.Duration {
	const clockBoottime = 7
	var t syscall.Timespec // stays zero if the call fails
	_, _, _ = syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&t)), 0)
	return time.Duration(t.Nano())
}
