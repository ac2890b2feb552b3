//go:build unix && !linux

package httpapi

import "syscall"

// socketHungUp reports whether the client has closed its direction of a connection. It asks the
// kernel, which knows before Go does. On these systems unread bytes hide the end of the stream.
func socketHungUp(conn syscall.RawConn) (hungUp bool) {
	err := conn.Control(func(fd uintptr) {
		var one [1]byte
		n, _, err := syscall.Recvfrom(int(fd), one[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		hungUp = err == syscall.ECONNRESET || err == nil && n == 0
	})
	return hungUp || err != nil // an error means that it was closed on our side
}
