package disconnect

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// socketDisconnected reports whether the client has closed its direction of a connection. It
// queries the kernel, because Go detects a disconnect only when a goroutine has read all the bytes
// that precede it.
func socketDisconnected(conn syscall.RawConn) (closed bool) {
	err := conn.Control(func(fd uintptr) {
		poll := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		if n, err := unix.Poll(poll, 0); err == nil && n > 0 {
			closed = poll[0].Revents&(unix.POLLRDHUP|unix.POLLHUP|unix.POLLERR) != 0
		}
	})
	return closed || err != nil // an error means that the server has closed the connection
}
