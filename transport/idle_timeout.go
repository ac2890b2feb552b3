package transport

import "time"

// idleTimeoutConn is a connection whose deadline limits the time without progress instead of the
// total time. Raft sets a single deadline for a request and its response. A request to a lagging
// follower carries hundreds of entries, and on a slow link it can take longer than that deadline.
// Each retry would start from the beginning, so the entries would never arrive.
type idleTimeoutConn struct {
	*conn
	timeout time.Duration // duration of the most recent deadline, or 0 if there is no deadline
}

// bytesPerDeadline is how many bytes must be written before the deadline is extended.
const bytesPerDeadline = 16 << 10

func (c *idleTimeoutConn) SetDeadline(t time.Time) error {
	c.timeout = 0
	if !t.IsZero() {
		c.timeout = time.Until(t)
	}
	return c.conn.SetDeadline(t)
}

// Write writes p in chunks and extends the deadline after each chunk.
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
