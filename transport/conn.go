package transport

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"leasehold/certs"
	"leasehold/faults"
	"leasehold/transport/faulty"
)

// conn is a connection that ends with its transport, if not before.
type conn struct {
	net.Conn
	transport *Transport
	// first was read to find out what the connection is, and is still its
	// reader's to read. Only the goroutine that reads touches it.
	first []byte
	// place in the list of undecided connections, nil when not there. Guarded by
	// the transport's mutex.
	place *list.Element
	since time.Time // it came in
	// withNode: at the other end is a node. Guarded by the transport's mutex.
	withNode bool
	// dialedBy is the ID of the admitted node that has dialed this open connection, or empty. It is
	// guarded by the transport's mutex.
	dialedBy string
	// faulty is the Conn of a lab, else nil.
	faulty *faulty.Conn
	// secure is the TLS above Conn, nil if there is none. It is set before anybody but
	// its own goroutine has the connection.
	secure *tls.Conn
	// certified is the certificate chain of the node at the other end. It is nil for a client,
	// without TLS, and until the handshake has verified the chain.
	certified atomic.Pointer[certs.Peer]
	// closeNotify: Close sends the close_notify of TLS first, which clients expect. It may
	// block for seconds, so between nodes it is left out.
	closeNotify bool
}

// newConn takes charge of a connection of the network.
func (t *Transport) newConn(raw net.Conn) *conn {
	c := &conn{Conn: raw, transport: t, since: time.Now()}
	if t.links != nil {
		c.faulty = t.links.Wrap(raw)
		c.Conn = c.faulty
	}
	return c
}

// setPeer puts a connection that was dialled under the faults of its link.
func (c *conn) setPeer(peer string) {
	if c.faulty != nil {
		c.faulty.SetPeer(peer)
	}
}

// passFrom does the same when it is known who has sent what was read so far, and waits
// until that may pass.
func (c *conn) passFrom(ctx context.Context, peer string) error {
	if c.faulty == nil {
		return nil
	}
	c.faulty.SetPeer(peer)
	if err := c.transport.links.Pass(ctx, peer, faults.In); err != nil {
		return err
	}
	return c.SetDeadline(time.Now().Add(handshakeTimeout))
}

func (c *conn) Read(p []byte) (int, error) {
	if c.secure != nil {
		return c.secure.Read(p)
	}
	return c.readSocket(p)
}

func (c *conn) Write(p []byte) (int, error) {
	if c.secure != nil {
		return c.secure.Write(p)
	}
	return c.Conn.Write(p)
}

func (c *conn) readSocket(p []byte) (int, error) {
	if len(c.first) > 0 {
		n := copy(p, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

// CloseWrite is there for net/http, which ends a connection with it so that the
// client can still read the answer.
func (c *conn) CloseWrite() error {
	if c.secure != nil {
		return c.secure.CloseWrite()
	}
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// SetWriteBuffer is there for streams that must notice when nobody reads them. A
// network without such a buffer notices anyway.
func (c *conn) SetWriteBuffer(bytes int) error {
	below := c.Conn
	if c.faulty != nil {
		below = c.faulty.Conn
	}
	if sized, ok := below.(interface{ SetWriteBuffer(bytes int) error }); ok {
		return sized.SetWriteBuffer(bytes)
	}
	return errors.ErrUnsupported
}

// SyscallConn is there for those who must know whether the other side is gone.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	if raw, ok := c.Conn.(syscall.Conn); ok {
		return raw.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// HungUp says the same of a network that has no kernel to ask.
func (c *conn) HungUp() bool {
	memory, ok := c.Conn.(interface{ HungUp() bool })
	return ok && memory.HungUp()
}

func (c *conn) Close() error {
	c.transport.remove(c)
	if c.closeNotify {
		return c.secure.Close()
	}
	return c.Conn.Close()
}

// Abort is Close without the close_notify of TLS, so it never waits for the other side.
func (c *conn) Abort() error {
	c.transport.remove(c)
	return c.Conn.Close()
}

// withContext runs f, which reads from and writes to c, and closes c under it when
// ctx ends. If that happened the error is the cause of ctx, whatever f returned:
// the connection is gone. A deadline on c is neither needed nor left behind.
func withContext(ctx context.Context, c net.Conn, f func() error) error {
	stop := context.AfterFunc(ctx, func() { c.Close() })
	err := f()
	if !stop() {
		return context.Cause(ctx)
	}
	return err
}

// address is a net.Addr for an address that may be known by name only.
type address struct{ network, text string }

var _ net.Addr = address{}

func (a address) Network() string { return a.network }
func (a address) String() string  { return a.text }
