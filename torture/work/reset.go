package work

import (
	"bytes"
	"context"
	"net"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// reset is a client behind a proxy that resets each connection as soon as it has read the
// response, as HAProxy does with "option http-server-close". It waits for leases and never renews
// them, so the server sees no sign that it has received a grant.
func reset(ctx context.Context, w *Worker) error {
	w.transport.DisableKeepAlives = true
	w.transport.DialContext = w.pauser.wrap(resetAfterResponse(w.cfg.Dial(w.id)))
	for Sleep(ctx, w.between(0, 300*time.Millisecond)) {
		name := "reset/" + w.id
		if w.oneIn(8) {
			name = w.contendedName()
		}
		g, err := w.acquireUntilKnown(ctx, wire.AcquireRequest{
			Name: name, Holder: w.id, TTLMillis: w.ttl().Milliseconds(), RequestID: w.requestID(), WaitMillis: 1000,
		})
		if err != nil {
			continue
		}
		Sleep(ctx, w.between(20*time.Millisecond, 100*time.Millisecond))
		_, _ = w.api.Lease(ctx, name, client.Linearizable)
		_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: name, Holder: w.id, Token: g.Token})
	}
	return nil
}

// resetAfterResponse makes each connection of dial end after its first response.
func resetAfterResponse(dial Dial) Dial {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return resettingConn{c}, nil
	}
}

// resettingConn resets the connection in the Read that completes a response. Waiting for
// net/http to close it would give the server time to finish the request first.
type resettingConn struct{ net.Conn }

func (c resettingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if bytes.HasSuffix(b[:n], []byte("}\n")) { // each body is one line of JSON
		if tcp, ok := c.Conn.(*net.TCPConn); ok { // a simulated network has only one way to close
			_ = tcp.SetLinger(0)
		}
		_ = c.Close()
	}
	return n, err
}
