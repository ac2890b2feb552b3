package sim

import (
	"context"
	"net"

	"leasehold/transport"
)

// crashableNetwork passes the network writes of a node through its process, which may crash at any
// of them.
type crashableNetwork struct {
	transport.Network
	process *process
}

func (n *crashableNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &crashableConn{c, n.process}, nil
}

func (n *crashableNetwork) Listen(address string) (net.Listener, error) {
	l, err := n.Network.Listen(address)
	if err != nil {
		return nil, err
	}
	return &crashableListener{l, n.process}, nil
}

type crashableListener struct {
	net.Listener
	process *process
}

func (l *crashableListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &crashableConn{c, l.process}, nil
}

type crashableConn struct {
	net.Conn
	process *process
}

func (c *crashableConn) Write(b []byte) (n int, err error) {
	err = c.process.do(writeMessage, func() error {
		n, err = c.Conn.Write(b)
		return err
	}, func() { _, _ = c.Conn.Write(b[:len(b)/2]) })
	return n, err
}
