//go:build !linux && !darwin

package httpapi

import "syscall"

// limitUnsent does nothing, because this system has no TCP_NOTSENT_LOWAT.
func limitUnsent(syscall.RawConn, int) {}
