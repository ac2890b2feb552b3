// Package oserr recognizes errors of the operating system by their Unix names, tells them apart from
// damaged data, and retries file operations that fail only on Windows.
//
// On Windows, package syscall defines constants such as ECONNREFUSED, but no system call returns them.
// A comparison with errors.Is compiles there, and is always false.
package oserr

import (
	"errors"
	"runtime"
	"slices"
	"syscall"
	"time"
)

// onWindows lists the numbers that Windows returns instead of a Unix error.
var onWindows = map[syscall.Errno][]syscall.Errno{
	syscall.EADDRINUSE:   {10048},            // WSAEADDRINUSE
	syscall.ECONNREFUSED: {10061, 1225},      // WSAECONNREFUSED, ERROR_CONNECTION_REFUSED
	syscall.ECONNRESET:   {10054, 10053, 64}, // WSAECONNRESET, WSAECONNABORTED, ERROR_NETNAME_DELETED
	syscall.EINVAL:       {1, 87},            // ERROR_INVALID_FUNCTION, ERROR_INVALID_PARAMETER
	syscall.EPIPE:        {109, 232},         // ERROR_BROKEN_PIPE, ERROR_NO_DATA
	syscall.EROFS:        {19},               // ERROR_WRITE_PROTECT
}

// Is reports whether err wraps the given Unix error or its counterpart on this system.
func Is(err error, unix syscall.Errno) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	return errors.Is(err, unix) || runtime.GOOS == "windows" && slices.Contains(onWindows[unix], errno)
}

// RetryWhileOpen runs a file operation. Windows refuses to replace or delete a file that another command
// or a virus scanner is reading, and to open a file that is being replaced. Such an operation is
// repeated for up to a second.
func RetryWhileOpen(operation func() error) error {
	const accessDenied, sharingViolation = syscall.Errno(5), syscall.Errno(32)
	err := operation()
	for range 100 {
		if runtime.GOOS != "windows" || !errors.Is(err, accessDenied) && !errors.Is(err, sharingViolation) {
			break
		}
		time.Sleep(10 * time.Millisecond)
		err = operation()
	}
	return err
}
