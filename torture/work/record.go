package work

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"

	"leasehold/torture/history"
)

// recorder sends the requests of a worker and records each exchange.
type recorder struct {
	client string
	next   http.RoundTripper
	log    *Log
}

// transport returns an *http.Transport that passes all http requests to r. Package client trusts
// the connection reports of an *http.Transport only, so r is registered as a protocol instead of
// being used directly as the RoundTripper.
func (r *recorder) transport() *http.Transport {
	t := new(http.Transport)
	t.RegisterProtocol("http", r)
	return t
}

// noteKey is the context key for a func(*history.Operation) that annotates recorded operations.
type noteKey struct{}

// withNote returns a context that makes the recorder call note for each operation, before it sends
// the request.
func withNote(ctx context.Context, note func(*history.Operation)) context.Context {
	return context.WithValue(ctx, noteKey{}, note)
}

// lossKey is the context key for an *atomic.Int32 that holds the number of responses still to drop.
type lossKey struct{}

// withLoss returns a context that makes the recorder drop the first response to any request that
// uses the context.
func withLoss(ctx context.Context) context.Context {
	left := new(atomic.Int32)
	left.Store(1)
	return context.WithValue(ctx, lossKey{}, left)
}

func dropsResponse(ctx context.Context) bool {
	left, ok := ctx.Value(lossKey{}).(*atomic.Int32)
	return ok && left.Add(-1) >= 0
}

// RoundTrip implements http.RoundTripper.
func (r *recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	x := &exchange{recorder: r, path: req.URL.EscapedPath(), query: req.URL.RawQuery, method: req.Method}
	if req.Body != nil {
		body, err := io.ReadAll(req.Body)
		req.Body.Close()
		if err != nil {
			return nil, err
		}
		x.requestBody = body
	}
	ops, err := x.operations()
	if err != nil {
		return nil, err
	}
	if len(ops) == 0 {
		return r.next.RoundTrip(again(req, req.Context(), x.requestBody))
	}
	if note, ok := req.Context().Value(noteKey{}).(func(*history.Operation)); ok {
		for i := range ops {
			note(&ops[i])
		}
	}
	ctx, conn := traceConn(req.Context())
	call := r.log.Now()
	resp, err := r.next.RoundTrip(again(req, ctx, x.requestBody))
	if err == nil {
		x.status, x.header = resp.StatusCode, resp.Header
		x.responseBody, err = io.ReadAll(resp.Body)
		resp.Body.Close()
		resp.Body = io.NopCloser(bytes.NewReader(x.responseBody))
		if dropsResponse(ctx) {
			err = io.ErrUnexpectedEOF
		}
	}
	if err != nil && !conn.sent.Load() {
		return nil, err // the request was never sent
	}
	for i, op := range ops {
		op.Call, op.Return, op.Client = call, r.log.Now(), r.client
		op.Session, _ = conn.name.Load().(string)
		x.conclude(&op, i, err)
		if op.Outcome != redirected {
			r.log.Add(op)
		}
	}
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// usedConn describes the connection on which a request was sent.
type usedConn struct {
	sent atomic.Bool // the request got a connection, so it may have been sent
	name atomic.Value
}

// traceConn returns a context for one request, and a usedConn that is filled in when the request
// gets a connection.
func traceConn(ctx context.Context) (context.Context, *usedConn) {
	conn := new(usedConn)
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		conn.sent.Store(true)
		if c, ok := info.Conn.(*pausableConn); ok {
			conn.name.Store(c.name)
		}
	}}), conn
}

// again returns a copy of the request with its body unread. An empty body becomes http.NoBody,
// because net/http probes any other empty body on a goroutine that races with a retry.
func again(req *http.Request, ctx context.Context, body []byte) *http.Request {
	req = req.Clone(ctx)
	req.Body, req.GetBody = http.NoBody, nil
	if len(body) > 0 {
		req.Body = io.NopCloser(bytes.NewReader(body))
		req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	}
	return req
}

// exchange is one HTTP request and its response.
type exchange struct {
	recorder                  *recorder
	method                    string
	path, query               string
	requestBody, responseBody []byte
	status                    int
	header                    http.Header
	parts                     []*exchange // one exchange for each call of a /v1/batch request
}
