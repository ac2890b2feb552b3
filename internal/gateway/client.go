package gateway

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"

	"leasehold/internal/disconnect"
)

// detectorKey is the context key under which a request stores the disconnect.Detector of its connection.
type detectorKey struct{}

var errDisconnected = errors.New("the client has closed its direction of the connection, so the request was not sent")

// whileConnected returns the context in which r is forwarded to path. The caller must call stop.
//
// A node drops the requests of disconnected clients, but it sees only the gateway's connection. So the
// gateway makes the node's checks, and passes a disconnect on by ending the context:
//
//   - If the client disconnects before a write has a connection to a node, the write is not sent.
//   - If the client disconnects later, the node's connection is closed within disconnect.CheckPeriod.
//   - A release or a revoke is still useful without its client, so only the periodic check ends it.
func whileConnected(r *http.Request, path string) (_ context.Context, stop func(), _ error) {
	detected := r.Context().Value(detectorKey{}).(func() bool)
	disconnected := func() bool { return r.Context().Err() != nil || detected() }
	ctx := r.Context()
	switch {
	case isRead(r):
	case path == "/v1/release" || path == "/v1/revoke":
		ctx = context.WithoutCancel(ctx)
	case disconnected():
		return nil, nil, errDisconnected
	default:
		// Finding the leader and connecting to it may take seconds, so each attempt checks again.
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(node httptrace.GotConnInfo) {
			if disconnected() {
				stop()
				node.Conn.Close() // net/http would write the request before it looks at the context
			}
		}})
	}
	ctx, stop = disconnect.Watch(ctx, disconnected)
	return ctx, stop, nil
}
