package transport

import (
	"errors"
	"net"
	"sync"
	"time"
)

// subListener is a net.Listener that receives its connections from Transport.route.
type subListener struct {
	addr   net.Addr
	conns  chan net.Conn // unbuffered, so that Close cannot leak a queued connection
	closed chan struct{}
	once   sync.Once
}

var _ net.Listener = (*subListener)(nil)

func newSubListener(addr net.Addr) *subListener {
	return &subListener{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Accept returns the next connection. It returns net.ErrClosed once the listener or its transport
// is closed.
func (l *subListener) Accept() (net.Conn, error) {
	if l.isClosed() {
		return nil, net.ErrClosed
	}
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close makes all current and future Accept calls fail. It does not affect connections that were
// already accepted, the transport, or the transport's other listener.
func (l *subListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *subListener) Addr() net.Addr { return l.addr }

func (l *subListener) isClosed() bool {
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}

// deliver clears the connection's deadlines and hands it to an Accept call. It fails if no Accept
// call takes the connection in time, and the caller must then close the connection.
func (l *subListener) deliver(c net.Conn) error {
	if err := c.SetDeadline(time.Time{}); err != nil {
		return err
	}
	timer := time.NewTimer(handshakeTimeout)
	defer timer.Stop()
	select {
	case l.conns <- c:
		return nil
	case <-l.closed:
		return net.ErrClosed
	case <-timer.C:
		return errors.New("the connection was not accepted within " + handshakeTimeout.String())
	}
}
