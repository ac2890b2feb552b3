package faulty

import (
	"bytes"
	"cmp"
	"container/list"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"leasehold/faults"
	"leasehold/faults/lab"
)

// closeTimeout limits a pending write after Close, so that a peer that does not read cannot keep
// the connection open forever.
const closeTimeout = 10 * time.Second

// maxHeld is how many bytes each direction queues before the sender blocks, like the buffer of a
// TCP socket.
const maxHeld = 256 << 10

// Conn is a connection that holds back bytes according to the faults on its link. It behaves like
// TCP on a bad network. Writes return before the bytes arrive, until the buffer is full. Bytes are
// never reordered or lost. Bytes written before Close arrive, followed by EOF. Deadlines work as
// usual.
//
// While no fault applies, reads and writes go directly to the underlying connection. Once a fault
// affects a direction, the bytes of that direction pass through a queue and a goroutine:
//
//	Write ─▶ out ─▶ send    ─▶ underlying connection
//	Read  ◀─ in  ◀─ receive ◀─ underlying connection
//
// Writes go directly to the underlying connection again once the queue out is empty. Reads use the
// queue in permanently. Deadlines are set on the underlying connection only while the queue is not
// in use.
type Conn struct {
	net.Conn // the underlying connection
	links    *Links
	created  time.Time
	lingers  *list.Element // its element in links.lingering, or nil; guarded by links.mu

	mu      sync.Mutex // guards the fields below; never held during network I/O
	changed *sync.Cond // signaled when a field below or a fault changes
	hasPeer bool       // SetPeer was called
	peer    string     // the peer's node ID, or empty if it is unknown

	exemptFrom *lab.Active // a fault that does not affect writes, or nil

	in, out            queue
	receiving, sending bool // whether the receive and send goroutines are running
	direct             int  // writes in flight that bypass the queue
	sendError          error
	readDeadline       time.Time
	writeDeadline      time.Time
	halfClosed, closed bool // CloseWrite or Close was called
	underlyingClosed   bool // the underlying connection is closed
}

var (
	_ net.Conn     = (*Conn)(nil)
	_ syscall.Conn = (*Conn)(nil)
)

// SetPeer names the other end of the connection. The id is a node ID, "" for an unknown node, or
// faults.Clients.
func (c *Conn) SetPeer(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasPeer, c.peer = true, id
}

// ExemptWrites lets writes bypass a fault, unless another fault holds them back. A nil fault ends
// the exemption.
func (c *Conn) ExemptWrites(fault *lab.Active) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.exemptFrom = fault
}

func (c *Conn) wake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changed.Broadcast()
}

// faultyLocked reports whether a fault affects direction d.
func (c *Conn) faultyLocked(d faults.Direction) bool {
	if !c.hasPeer || c.links.injector.Empty() {
		return false
	}
	for fault := range c.links.injector.OnLink(c.peer, d) {
		if d != faults.Out || fault != c.exemptFrom {
			return true
		}
	}
	return false
}

// segmentLocked returns a segment that is sent now in direction d, with the delays that currently
// apply.
func (c *Conn) segmentLocked(d faults.Direction, b []byte) *segment {
	s := &segment{bytes: bytes.Clone(b), sent: time.Now()}
	if c.hasPeer {
		s.delays = c.links.delays(c.peer, d)
		if len(s.delays) > 0 || c.links.blocked(c.peer, d, c.created) != nil {
			c.links.injector.CountHeldBack()
		}
	}
	return s
}

// passesLocked reports whether a segment may be delivered now. If not, next is the time to check
// again. The zero time means that the caller must wait for a fault to change.
func (c *Conn) passesLocked(s *segment, d faults.Direction) (ok bool, next time.Time) {
	if c.hasPeer && c.links.blocked(c.peer, d, c.created) != nil {
		return false, time.Time{}
	}
	due := s.due()
	return !time.Now().Before(due), due
}

// usableLocked returns an error if the connection is closed or its deadline has passed.
func (c *Conn) usableLocked(until time.Time) error {
	switch {
	case c.closed || c.underlyingClosed:
		return net.ErrClosed
	case !until.IsZero() && !time.Now().Before(until):
		return os.ErrDeadlineExceeded
	}
	return nil
}

func (c *Conn) failed(op string, err error) error {
	return &net.OpError{Op: op, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// Close closes the connection for the caller immediately. The queued outgoing bytes and the EOF
// reach the peer when the faults allow.
func (c *Conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.underlyingClosed {
		return c.failed("close", net.ErrClosed)
	}
	c.closed = true
	c.in = queue{}
	c.changed.Broadcast()
	if !c.sending && (c.direct > 0 || !c.faultyLocked(faults.Out)) {
		c.underlyingClosed = true
		c.links.remove(c)
		return c.Conn.Close()
	}
	s := c.segmentLocked(faults.Out, nil)
	s.end = endsConn
	c.links.linger(c)
	c.sendLocked(s)
	c.boundWriteLocked() // also limits a write that is already in progress
	if !c.receiving {
		_ = c.Conn.SetReadDeadline(time.Unix(1, 0)) // interrupts a Read that bypasses the queue
	}
	return nil
}

// CloseWrite shuts down the sending side. The peer receives EOF after the queued bytes.
func (c *Conn) CloseWrite() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.usableLocked(time.Time{}); err != nil {
		return c.failed("close", err)
	}
	if !c.sending && !c.faultyLocked(faults.Out) {
		return closeWrite(c.Conn)
	}
	c.halfClosed = true
	s := c.segmentLocked(faults.Out, nil)
	s.end = endsWrites
	c.sendLocked(s)
	return nil
}

func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// abort closes the underlying connection without delivering the queued bytes.
func (c *Conn) abort() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.underlyingClosed {
		c.underlyingClosed = true
		_ = c.Conn.Close()
	}
	c.changed.Broadcast()
	c.links.remove(c)
}

func (c *Conn) SetDeadline(t time.Time) error {
	return cmp.Or(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *Conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readDeadline = t
	c.changed.Broadcast()
	if c.receiving {
		return c.usableLocked(time.Time{})
	}
	return c.Conn.SetReadDeadline(t)
}

func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeDeadline = t
	c.changed.Broadcast()
	if c.sending {
		return c.usableLocked(time.Time{})
	}
	return c.Conn.SetWriteDeadline(t)
}

// SyscallConn exposes the socket, so that a caller can check whether the peer has disconnected.
// While a fault affects incoming traffic, Control does not call its function, because the fault
// must also hide the disconnect.
func (c *Conn) SyscallConn() (syscall.RawConn, error) {
	underlying, ok := c.Conn.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	raw, err := underlying.SyscallConn()
	if err != nil {
		return nil, err
	}
	return rawConn{raw, c}, nil
}

type rawConn struct {
	syscall.RawConn
	conn *Conn
}

func (r rawConn) Control(f func(fd uintptr)) error {
	r.conn.mu.Lock()
	affected := r.conn.faultyLocked(faults.In)
	r.conn.mu.Unlock()
	if affected {
		return nil
	}
	return r.RawConn.Control(f)
}
