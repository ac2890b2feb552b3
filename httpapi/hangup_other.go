//go:build !unix

package httpapi

import "syscall"

// socketHungUp reports false where there is no way to ask the kernel. The context of the
// request still ends when net/http notices.
func socketHungUp(syscall.RawConn) bool { return false }
