package memory

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"leasehold/transport/deadline"
)

// window is how many bytes each direction of a connection buffers before Write blocks.
const window = 64 << 10

// conn is one end of a connection.
type conn struct {
	network       *Network
	local, remote addr
	changed       *sync.Cond // shared by both ends; signaled when the fields below change

	// The fields below are guarded by network.mu. The in pipe of one end is the out pipe of the
	// other end.
	in, out                     *pipe
	closed                      bool
	readDeadline, writeDeadline time.Time
}

var _ net.Conn = (*conn)(nil)

// connectLocked creates both ends of a connection.
func (n *Network) connectLocked(from, to string) (near, far *conn) {
	forward := &pipe{link: n.linkLocked(from, to)}
	back := &pipe{link: n.linkLocked(to, from)}
	changed := sync.NewCond(&n.mu)
	near = &conn{network: n, local: addr(from), remote: addr(to), changed: changed, in: back, out: forward}
	far = &conn{network: n, local: near.remote, remote: near.local, changed: changed, in: forward, out: back}
	n.connected[near], n.connected[far] = struct{}{}, struct{}{}
	return near, far
}

func (c *conn) Read(b []byte) (int, error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for {
		now := time.Now()
		if err := c.usable(now, c.readDeadline); err != nil {
			return 0, c.failed("read", err)
		}
		c.in.deliver(now)
		if n := c.in.consume(b); n > 0 || len(b) == 0 {
			c.changed.Broadcast() // a blocked writer now has room
			return n, nil
		}
		if c.in.ended {
			return 0, io.EOF
		}
		deadline.Wait(c.changed, c.readDeadline, c.in.next())
	}
}

// Write returns when all of b is in flight. After an error, part of b may be in flight.
func (c *conn) Write(b []byte) (int, error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	written := 0
	for {
		now := time.Now()
		if err := c.usable(now, c.writeDeadline); err != nil {
			return written, c.failed("write", err)
		}
		// A writer notices that the peer has closed only after the peer's EOF has arrived.
		if c.in.deliver(now); c.in.ended {
			return written, c.failed("write", syscall.EPIPE)
		}
		if n := c.out.put(b[written:], now); n > 0 {
			written += n
			c.changed.Broadcast()
		}
		if written == len(b) {
			return written, nil
		}
		deadline.Wait(c.changed, c.writeDeadline, c.in.next())
	}
}

func (c *conn) Close() error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.closed {
		return c.failed("close", net.ErrClosed)
	}
	c.closeLocked()
	return nil
}

// closeLocked sends EOF after the bytes that were already written. The other end can still read
// those bytes.
func (c *conn) closeLocked() {
	if c.closed {
		return
	}
	c.closed = true
	c.out.end(time.Now())
	delete(c.network.connected, c)
	c.changed.Broadcast()
}

// HungUp reports whether the peer's EOF has arrived, even if unread bytes precede it.
func (c *conn) HungUp() bool {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.in.deliver(time.Now())
	return c.in.ended
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	return c.set(func() { c.readDeadline, c.writeDeadline = t, t })
}

func (c *conn) SetReadDeadline(t time.Time) error {
	return c.set(func() { c.readDeadline = t })
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.set(func() { c.writeDeadline = t })
}

func (c *conn) set(change func()) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.closed {
		return c.failed("set", net.ErrClosed)
	}
	change()
	c.changed.Broadcast() // blocked calls must use the new deadline
	return nil
}

func (c *conn) usable(now, deadline time.Time) error {
	switch {
	case c.closed:
		return net.ErrClosed
	case !deadline.IsZero() && !now.Before(deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

func (c *conn) failed(op string, err error) error {
	return &net.OpError{Op: op, Net: network, Source: c.local, Addr: c.remote, Err: err}
}

// pipe is one direction of a connection. It is guarded by the mutex of its Network.
type pipe struct {
	link     *link
	arrived  []byte    // bytes that are ready to be read
	ended    bool      // all bytes and the EOF have arrived
	inFlight []segment // segments that have not arrived yet, oldest first
	held     int       // total number of bytes in arrived and inFlight
}

// segment holds the bytes of one write, or marks EOF.
type segment struct {
	bytes []byte // nil for EOF
	at    time.Time
}

// put sends as much of b as fits in the window, and returns the number of bytes sent.
func (p *pipe) put(b []byte, now time.Time) int {
	b = b[:min(len(b), window-p.held)]
	if len(b) > 0 {
		p.held += len(b)
		p.inFlight = append(p.inFlight, segment{append([]byte(nil), b...), now.Add(p.link.delay)})
	}
	return len(b)
}

func (p *pipe) end(now time.Time) {
	p.inFlight = append(p.inFlight, segment{nil, now.Add(p.link.delay)})
}

// deliver moves the segments that are due from inFlight to arrived, unless the link is cut.
// Segments stay in order, even if the delay was shortened between two writes.
func (p *pipe) deliver(now time.Time) {
	for !p.link.cut && len(p.inFlight) > 0 && !now.Before(p.inFlight[0].at) {
		p.arrived = append(p.arrived, p.inFlight[0].bytes...)
		p.ended = p.inFlight[0].bytes == nil
		p.inFlight = p.inFlight[1:]
	}
}

func (p *pipe) consume(b []byte) int {
	n := copy(b, p.arrived)
	p.arrived = p.arrived[n:]
	p.held -= n
	return n
}

// next returns the arrival time of the next segment. It returns the zero time if nothing is in
// flight or the link is cut.
func (p *pipe) next() time.Time {
	if p.link.cut || len(p.inFlight) == 0 {
		return time.Time{}
	}
	return p.inFlight[0].at
}
