//go:build !unix

package disconnect

import "syscall"

// socketDisconnected always returns false, because this system offers no way to query the kernel.
// The request's context still ends when net/http detects the disconnect.
func socketDisconnected(syscall.RawConn) bool { return false }
