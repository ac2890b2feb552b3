//go:build linux || darwin

package httpapi

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// limitUnsent bounds the bytes that wait in the kernel to be sent. Unlike a small send buffer, it
// does not limit the bytes in flight, so distant clients keep their throughput.
func limitUnsent(conn syscall.RawConn, bytes int) {
	// After an error the connection still works, but a slow reader may be mistaken for a stalled
	// one.
	_ = conn.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes)
	})
}
