//go:build unix && !linux

package disconnect

import "syscall"

// socketDisconnected reports whether the client has closed its direction of a connection. It
// queries the kernel, which detects a disconnect before Go does. On these systems, the query does
// not detect a disconnect while the socket still has unread bytes.
func socketDisconnected(conn syscall.RawConn) (closed bool) {
	err := conn.Control(func(fd uintptr) {
		var one [1]byte
		n, _, err := syscall.Recvfrom(int(fd), one[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		closed = err == syscall.ECONNRESET || err == nil && n == 0
	})
	return closed || err != nil // an error means that the server has closed the connection
}
