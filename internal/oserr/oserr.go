// Package oserr recognizes errors of the operating system by their Unix names.
//
// On Windows, package syscall defines constants such as ECONNREFUSED, but no system call returns them.
// A comparison with errors.Is compiles there, and is always false.
package oserr

import (
	"errors"
	"runtime"
	"slices"
	"syscall"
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
