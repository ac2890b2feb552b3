package faulty

import (
	"errors"
	"net"
	"os"
	"time"

	"leasehold/faults"
	"leasehold/transport/deadline"
)

// Read returns the bytes that the faults have let through.
func (c *Conn) Read(b []byte) (int, error) {
	c.mu.Lock()
	if !c.receiving && !c.faultyLocked(faults.In) {
		c.mu.Unlock()
		n, err := c.Conn.Read(b)
		c.mu.Lock()
		switch {
		case c.closed:
			c.mu.Unlock()
			return 0, c.failed("read", net.ErrClosed)
		case !c.faultyLocked(faults.In), n == 0 && errors.Is(err, os.ErrDeadlineExceeded):
			c.mu.Unlock()
			return n, err
		}
		// A fault began while the read was blocked, so the result must go through the queue.
		c.queueReceivedLocked(b[:n], err)
	}
	defer c.mu.Unlock()
	for {
		if err := c.usableLocked(c.readDeadline); err != nil {
			return 0, c.failed("read", err)
		}
		c.startReceivingLocked()
		next := time.Time{}
		if s := c.in.first(); s != nil {
			var ok bool
			if ok, next = c.passesLocked(s, faults.In); ok {
				return c.takeLocked(b)
			}
		}
		deadline.Wait(c.changed, c.readDeadline, next)
	}
}

// startReceivingLocked starts the goroutine that fills the incoming queue, unless it is already
// running.
func (c *Conn) startReceivingLocked() {
	if c.receiving || c.in.ended() {
		return
	}
	_ = c.Conn.SetReadDeadline(time.Time{})
	c.receiving = c.links.start(c.receive)
}

// queueReceivedLocked queues the result of a read from the underlying connection.
func (c *Conn) queueReceivedLocked(b []byte, err error) {
	if len(b) > 0 {
		c.in.put(c.segmentLocked(faults.In, b))
	}
	if err != nil {
		s := c.segmentLocked(faults.In, nil)
		s.end, s.err = endsConn, err
		c.in.put(s)
	}
	c.changed.Broadcast()
}

// takeLocked copies bytes from the first incoming segment into b. A segment that ends the
// connection stays in the queue, so that later reads return the same error.
func (c *Conn) takeLocked(b []byte) (int, error) {
	s := c.in.first()
	if s.end != endsNothing {
		return 0, s.err
	}
	n := copy(b, s.bytes)
	s.bytes, c.in.bytes = s.bytes[n:], c.in.bytes-n
	if len(s.bytes) == 0 {
		c.in.segments = c.in.segments[1:]
	}
	c.changed.Broadcast() // the receive goroutine now has room
	return n, nil
}

// receive fills the incoming queue until a read from the underlying connection fails. After Close
// it continues to read and discards the bytes, so that earlier writes still reach the peer.
func (c *Conn) receive() {
	buffer := make([]byte, 32<<10)
	for {
		n, err := c.Conn.Read(buffer)
		c.mu.Lock()
		for c.in.bytes >= maxHeld && !c.closed && !c.underlyingClosed {
			c.changed.Wait()
		}
		if !c.closed {
			c.queueReceivedLocked(buffer[:n], err)
		}
		c.mu.Unlock()
		if err != nil {
			return
		}
	}
}
