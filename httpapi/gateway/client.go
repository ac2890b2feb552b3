package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptrace"

	"leasehold/httpapi/internal/disconnect"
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
//   - A batch that mixes releases with other calls cannot get both treatments. It ends only with the
//     request's context, or at the periodic check.
func whileConnected(r *http.Request, path string, body []byte) (_ context.Context, stop func(), _ error) {
	detected := r.Context().Value(detectorKey{}).(func() bool)
	disconnected := func() bool { return r.Context().Err() != nil || detected() }
	ctx := r.Context()
	switch releases, others := countCalls(path, body); {
	case isRead(r), releases > 0 && others > 0:
	case releases > 0:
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

// countCalls returns how many calls of a request end a grant, and how many do not.
func countCalls(path string, body []byte) (releases, others int) {
	switch path {
	case "/v1/release", "/v1/revoke":
		return 1, 0
	case "/v1/batch":
		var batch struct {
			Calls []struct{ Release json.RawMessage }
		}
		_ = json.Unmarshal(body, &batch) // the node refuses an invalid batch
		for _, call := range batch.Calls {
			if call.Release != nil {
				releases++
			}
		}
		return releases, len(batch.Calls) - releases
	}
	return 0, 1
}
