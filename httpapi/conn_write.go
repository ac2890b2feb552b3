package httpapi

import (
	"errors"
	"os"
	"sync"
	"time"
)

// Every byte that Serve sends passes through [clientConn.Write], including what net/http writes by
// itself. So the write deadline is set here, where no handler can bypass it.
//
// Write splits its data into pieces of writePiece bytes, and each piece gets a new deadline. The
// deadline therefore limits only the time without progress. A large response takes as long as its
// reader needs, and no deadline runs while a request waits or a stream is idle.
const (
	// writeTimeout is how long a client may take to accept one piece of a response.
	writeTimeout = 30 * time.Second
	writePiece   = 32 << 10
	// maxUnsent is roughly how many bytes the kernel accepts in addition to the bytes in flight. By
	// default the kernel buffers megabytes, and wakes the writer only when a third of them has been
	// sent. A slow reader would then look like a reader that has stopped.
	maxUnsent = 128 << 10
)

// writeDeadlines combines the two write deadlines of a connection. The writing goroutine sets the
// first deadline for each piece. Any goroutine may set the second deadline; Server.watchStreams
// does so to interrupt a write. The earlier deadline applies, so neither can extend the other.
type writeDeadlines struct {
	mu         sync.Mutex // guards what follows, and orders the changes of the socket's deadline
	pieceBegan time.Time  // zero between writes
	requested  time.Time  // set by SetWriteDeadline; zero means no deadline
}

func (d *writeDeadlines) earliestLocked() time.Time {
	if d.pieceBegan.IsZero() {
		return d.requested
	}
	own := d.pieceBegan.Add(writeTimeout)
	if !d.requested.IsZero() && d.requested.Before(own) {
		return d.requested
	}
	return own
}

// Write sends p in pieces, each of which has its own deadline.
func (c *clientConn) Write(p []byte) (written int, err error) {
	defer c.clients.endWrite(c)
	defer c.setPieceBegan(time.Time{})
	for written < len(p) && err == nil {
		now := time.Now()
		c.setPieceBegan(now)
		c.clients.beginPiece(c, len(p)+c.retained, now)
		var n int
		n, err = c.Conn.Write(p[written:min(written+writePiece, len(p))])
		written += n
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.abort()
	}
	return written, err
}

func (c *clientConn) setPieceBegan(t time.Time) {
	c.deadlines.mu.Lock()
	defer c.deadlines.mu.Unlock()
	c.deadlines.pieceBegan = t
	_ = c.Conn.SetWriteDeadline(c.deadlines.earliestLocked()) // if it fails, so will the write
}

// SetWriteDeadline can make writes fail sooner than they otherwise would, but never later.
func (c *clientConn) SetWriteDeadline(t time.Time) error {
	c.deadlines.mu.Lock()
	defer c.deadlines.mu.Unlock()
	c.deadlines.requested = t
	return c.Conn.SetWriteDeadline(c.deadlines.earliestLocked())
}

// SetDeadline sets the read deadline and calls SetWriteDeadline.
func (c *clientConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// stalled returns how long the write in progress has made no progress, or 0 if there is none.
func (c *clientConn) stalled() time.Duration {
	c.deadlines.mu.Lock()
	defer c.deadlines.mu.Unlock()
	if c.deadlines.pieceBegan.IsZero() {
		return 0
	}
	return time.Since(c.deadlines.pieceBegan)
}
