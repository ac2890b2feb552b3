package transport

import (
	"context"
	"net"
	"time"
)

// Network is the underlying network between nodes: [TCP], or an in-memory network in tests. Its
// connections must behave like TCP connections.
type Network interface {
	// Listen binds an address. If the address is already in use, the error wraps syscall.EADDRINUSE or
	// its counterpart on Windows.
	Listen(address string) (net.Listener, error)
	// Dial connects to an address. It fails if ctx ends first.
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// keepAlive detects a dead remote host within 30 seconds. A host that loses power does not close
// its connections. Silence alone proves nothing, because idle probe connections and the requests of
// waiters are also silent for a long time.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3}

type tcp struct{}

var (
	_ Network  = tcp{}
	_ Resolver = tcp{}
)

// TCP returns the operating system's TCP network. Its connections send small packets immediately
// (TCP_NODELAY, which is Go's default) and use keep-alives to detect dead hosts.
func TCP() Network { return tcp{} }

func (tcp) Listen(address string) (net.Listener, error) {
	config := net.ListenConfig{KeepAliveConfig: keepAlive}
	return config.Listen(context.Background(), "tcp", address)
}

func (tcp) Dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := net.Dialer{KeepAliveConfig: keepAlive}
	return dialer.DialContext(ctx, "tcp", address)
}

func (tcp) LookupHost(ctx context.Context, host string) ([]string, error) {
	return net.DefaultResolver.LookupHost(ctx, host)
}
