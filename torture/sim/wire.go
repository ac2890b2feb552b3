package sim

import (
	"context"
	"net"

	"github.com/hashicorp/raft"

	"leasehold/torture/internal/oracle"
	"leasehold/transport"
)

// watchedNetwork shows the oracles and the watcher the traffic on the connections that a node dials.
type watchedNetwork struct {
	transport.Network
	id     string
	oracle *oracle.Process
	to     *watcher
}

func (n *watchedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &watchedConn{c, n, n.oracle.Dialed(address)}, nil
}

type watchedConn struct {
	net.Conn
	network *watchedNetwork
	wire    *oracle.Conn
}

func (c *watchedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		return n, err
	}
	if request, ok := c.wire.Sent(b).(*raft.AppendEntriesRequest); ok {
		c.network.to.leads(c.network.id, request.Term)
	}
	return n, nil
}

func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.wire.Received(b[:n])
	}
	return n, err
}
