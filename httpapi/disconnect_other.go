//go:build !unix

package httpapi

import "syscall"

// socketDisconnected reports false where there is no way to ask the kernel. The context of the
// request still ends when net/http notices.
func socketDisconnected(syscall.RawConn) bool { return false }
