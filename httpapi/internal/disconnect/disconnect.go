// Package disconnect detects that the client of an HTTP server has disconnected, for a node and for
// the gateway.
//
// A request's context is not enough for that. net/http cancels it only after a background read, which
// races with the handler, and which stops at the first byte that follows the request.
package disconnect

import (
	"context"
	"net"
	"syscall"
	"time"
)

// CheckPeriod is how often Watch checks a connection.
const CheckPeriod = time.Second

// Detector returns a function that reports whether the client has closed its direction of conn.
func Detector(conn net.Conn) (disconnected func() bool) {
	if socket, ok := conn.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			return func() bool { return socketDisconnected(raw) }
		}
	}
	inMemory, ok := conn.(interface{ HungUp() bool }) // see transport/memory
	return func() bool { return ok && inMemory.HungUp() }
}

// Watch returns a context that ends with ctx, or when a periodic check finds that the client has
// disconnected. The caller must call stop, which ends the context and waits for the checks to end.
func Watch(ctx context.Context, disconnected func() bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		check := time.NewTicker(CheckPeriod)
		defer check.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-check.C:
			}
			if disconnected() {
				cancel()
				return
			}
		}
	}()
	return ctx, func() { cancel(); <-done }
}
