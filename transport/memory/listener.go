package memory

import (
	"net"
	"sync"
)

// network is the network name in addresses and errors, like "tcp" for TCP.
const network = "memory"

type addr string

func (addr) Network() string  { return network }
func (a addr) String() string { return string(a) }

// listener holds the connections that have been dialed but not yet accepted.
type listener struct {
	network *Network
	host    *hostState
	addr    addr
	changed *sync.Cond // signaled when the fields below change

	// The fields below are guarded by network.mu.
	closed  bool
	backlog []*conn
}

var _ net.Listener = (*listener)(nil)

func (l *listener) Accept() (net.Conn, error) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	for !l.closed && len(l.backlog) == 0 {
		l.changed.Wait()
	}
	if l.closed {
		return nil, &net.OpError{Op: "accept", Net: network, Addr: l.addr, Err: net.ErrClosed}
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.closed {
		return &net.OpError{Op: "close", Net: network, Addr: l.addr, Err: net.ErrClosed}
	}
	l.closeLocked()
	return nil
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) offerLocked(c *conn) {
	l.backlog = append(l.backlog, c)
	l.changed.Broadcast()
}

func (l *listener) closeLocked() {
	l.closed = true
	l.host.listener = nil
	for _, c := range l.backlog {
		c.closeLocked()
	}
	l.backlog = nil
	l.changed.Broadcast()
}
