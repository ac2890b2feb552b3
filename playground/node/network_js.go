package main

import (
	"context"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"syscall/js"
	"time"

	"leasehold/transport/deadline"
)

// The system calls of the machine; see ../site/instance.mjs. None of them blocks. A socket is a positive
// number, and 0 means that there is none.

//go:wasmimport machine dial
func sysDial(address string) (socket int32)

//go:wasmimport machine accept
func sysAccept() (socket int32)

//go:wasmimport machine read
func sysRead(socket int32, buffer *byte, size int32) (n int32)

//go:wasmimport machine write
func sysWrite(socket int32, buffer *byte, size int32)

//go:wasmimport machine hungUp
func sysHungUp(socket int32) bool

//go:wasmimport machine close
func sysClose(socket int32)

//go:wasmimport machine nextChanged
func sysNextChanged() (socket int32)

// network is a transport.Network on the sockets of the machine. It is also its own listener, because a
// node has only one address.
//
// A goroutine that cannot continue waits on a condition variable. The machine calls wake when sockets have
// changed or connections have arrived. It does that only while all goroutines are blocked, so no change
// can fall between a system call and the wait that follows it.
type network struct {
	address addr

	mu      sync.Mutex // guards the fields below, and those of all connections
	arrived *sync.Cond
	conns   map[int32]*conn
	closed  bool
}

func newNetwork(instance js.Value) *network {
	n := &network{conns: map[int32]*conn{}}
	n.arrived = sync.NewCond(&n.mu)
	instance.Set("wake", js.FuncOf(n.wake))
	return n
}

func (n *network) wake(js.Value, []js.Value) any {
	for socket := sysNextChanged(); socket != 0; socket = sysNextChanged() {
		n.mu.Lock()
		if c, isAccepted := n.conns[socket]; isAccepted {
			c.changed.Broadcast()
		} else {
			n.arrived.Broadcast()
		}
		n.mu.Unlock()
	}
	return nil
}

func (n *network) Dial(_ context.Context, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	socket := sysDial(address)
	if socket == 0 {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: addr(address), Err: syscall.ECONNREFUSED}
	}
	return n.addLocked(socket, addr(address)), nil
}

func (n *network) Listen(address string) (net.Listener, error) {
	n.address = addr(address)
	return n, nil
}

func (n *network) Accept() (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for !n.closed {
		if socket := sysAccept(); socket != 0 {
			return n.addLocked(socket, "127.0.0.1:0"), nil
		}
		n.arrived.Wait()
	}
	return nil, net.ErrClosed
}

func (n *network) addLocked(socket int32, remote addr) *conn {
	c := &conn{network: n, socket: socket, remote: remote, changed: sync.NewCond(&n.mu)}
	n.conns[socket] = c
	return c
}

func (n *network) Addr() net.Addr { return n.address }

func (n *network) Close() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	n.arrived.Broadcast()
	return nil
}

type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }

// conn is one end of a connection. A write never blocks, because the machine buffers all bytes.
type conn struct {
	network *network
	socket  int32
	remote  addr
	changed *sync.Cond

	closed                      bool
	readDeadline, writeDeadline time.Time
}

func (c *conn) Read(b []byte) (int, error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for {
		if err := c.checkLocked("read", c.readDeadline); err != nil || len(b) == 0 {
			return 0, err
		}
		if n := sysRead(c.socket, &b[0], int32(len(b))); n > 0 {
			return int(n), nil
		}
		if sysHungUp(c.socket) {
			return 0, io.EOF
		}
		deadline.Wait(c.changed, c.readDeadline)
	}
}

func (c *conn) Write(b []byte) (int, error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if err := c.checkLocked("write", c.writeDeadline); err != nil || len(b) == 0 {
		return 0, err
	}
	if sysHungUp(c.socket) {
		return 0, c.failed("write", syscall.EPIPE)
	}
	sysWrite(c.socket, &b[0], int32(len(b)))
	return len(b), nil
}

// HungUp reports whether the peer has disconnected, for package disconnect.
func (c *conn) HungUp() bool { return sysHungUp(c.socket) }

func (c *conn) Close() error {
	return c.change("close", func() {
		c.closed = true
		delete(c.network.conns, c.socket)
		sysClose(c.socket)
	})
}

func (c *conn) LocalAddr() net.Addr  { return c.network.address }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	return c.change("set", func() { c.readDeadline, c.writeDeadline = t, t })
}

func (c *conn) SetReadDeadline(t time.Time) error {
	return c.change("set", func() { c.readDeadline = t })
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.change("set", func() { c.writeDeadline = t })
}

// change modifies an open connection, and wakes a blocked Read.
func (c *conn) change(op string, modify func()) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.closed {
		return c.failed(op, net.ErrClosed)
	}
	modify()
	c.changed.Broadcast()
	return nil
}

func (c *conn) checkLocked(op string, deadline time.Time) error {
	switch {
	case c.closed:
		return c.failed(op, net.ErrClosed)
	case !deadline.IsZero() && time.Until(deadline) <= 0:
		return c.failed(op, os.ErrDeadlineExceeded)
	}
	return nil
}

func (c *conn) failed(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: c.remote, Err: err}
}
