package faulty

import (
	"syscall"
	"time"

	"leasehold/faults"
	"leasehold/transport/deadline"
)

// Write returns when all of b has been sent or queued. After an error, part of b may have been
// sent.
func (c *Conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	if !c.sending && !c.faultyLocked(faults.Out) {
		c.direct++
		c.mu.Unlock()
		n, err := c.Conn.Write(b)
		c.mu.Lock()
		c.direct--
		c.mu.Unlock()
		return n, err
	}
	defer c.mu.Unlock()
	written := 0
	for {
		err := c.usableLocked(c.writeDeadline)
		switch {
		case err != nil:
			return written, c.failed("write", err)
		case c.sendError != nil:
			return written, c.sendError
		case c.halfClosed:
			return written, c.failed("write", syscall.EPIPE)
		}
		if n := min(len(b)-written, maxHeld-c.out.bytes); n > 0 {
			c.sendLocked(c.segmentLocked(faults.Out, b[written:written+n]))
			written += n
		}
		if written == len(b) {
			return written, nil
		}
		deadline.Wait(c.changed, c.writeDeadline)
	}
}

// sendLocked queues a segment and starts the send goroutine if necessary.
func (c *Conn) sendLocked(s *segment) {
	c.out.put(s)
	c.changed.Broadcast()
	if !c.sending {
		_ = c.Conn.SetWriteDeadline(time.Time{}) // if this fails, the write will fail too
		c.sending = c.links.start(c.send)
	}
}

// send writes each queued segment as soon as the faults allow, and returns when the queue is empty.
func (c *Conn) send() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.underlyingClosed {
		s := c.out.first()
		if s == nil {
			break
		}
		if ok, next := c.passesLocked(s, faults.Out); !ok {
			deadline.Wait(c.changed, next)
			continue
		}
		if c.closed {
			c.boundWriteLocked()
		}
		c.mu.Unlock()
		err := c.deliver(s)
		c.mu.Lock()
		c.out.segments, c.out.bytes = c.out.segments[1:], c.out.bytes-len(s.bytes)
		if err != nil && c.sendError == nil {
			c.sendError = err
		}
		if s.end == endsConn {
			c.underlyingClosed = true
		}
		c.changed.Broadcast()
	}
	c.sending = false
	_ = c.Conn.SetWriteDeadline(c.writeDeadline)
}

// boundWriteLocked limits writes on the underlying connection to closeTimeout. It is used after
// Close.
func (c *Conn) boundWriteLocked() { _ = c.Conn.SetWriteDeadline(time.Now().Add(closeTimeout)) }

// deliver writes a segment to the underlying connection, or performs the close that it marks.
func (c *Conn) deliver(s *segment) error {
	switch s.end {
	case endsConn:
		c.links.remove(c)
		return c.Conn.Close()
	case endsWrites:
		return closeWrite(c.Conn)
	}
	_, err := c.Conn.Write(s.bytes)
	return err
}
