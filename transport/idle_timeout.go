package transport

import "time"

// idleTimeoutConn is a connection whose deadline bounds how long nothing moves, not the whole
// of what is sent. Raft sets one deadline for a message and its answer. A message to a
// node that has fallen behind carries hundreds of entries, and a slow link needs longer
// for them; sent again from the start each time, they would never arrive.
type idleTimeoutConn struct {
	*conn
	timeout time.Duration // of the latest deadline, 0 if there is none
}

// bytesPerDeadline is how many bytes must pass within a deadline.
const bytesPerDeadline = 16 << 10

func (c *idleTimeoutConn) SetDeadline(t time.Time) error {
	c.timeout = 0
	if !t.IsZero() {
		c.timeout = time.Until(t)
	}
	return c.conn.SetDeadline(t)
}

// Write moves the deadline with each piece that the network has taken.
func (c *idleTimeoutConn) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		var n int
		n, err = c.conn.Write(p[written:min(written+bytesPerDeadline, len(p))])
		written += n
		if err == nil && c.timeout > 0 {
			err = c.conn.SetDeadline(time.Now().Add(c.timeout))
		}
	}
	return written, err
}
