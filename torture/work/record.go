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

// transport returns a transport that records. Package client trusts what an
// *http.Transport reports about its connections, so it gets one: whose requests,
// all with the scheme http, go to a protocol of ours.
func (r *recorder) transport() *http.Transport {
	t := new(http.Transport)
	t.RegisterProtocol("http", r)
	return t
}

// noteKey of a context: a func(*history.Operation) that adds to what is recorded.
type noteKey struct{}

// withNote has note called with each operation that ctx leads to.
func withNote(ctx context.Context, note func(*history.Operation)) context.Context {
	return context.WithValue(ctx, noteKey{}, note)
}

// lossKey of a context: an *atomic.Int32 that counts the answers which are still to be lost.
type lossKey struct{}

// withLoss has the first answer get lost to a request that ctx leads to.
func withLoss(ctx context.Context) context.Context {
	left := new(atomic.Int32)
	left.Store(1)
	return context.WithValue(ctx, lossKey{}, left)
}

func losesAnswer(ctx context.Context) bool {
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
		if losesAnswer(ctx) {
			err = io.ErrUnexpectedEOF
		}
	}
	if err != nil && !conn.sent.Load() {
		return nil, err // there was no exchange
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

// usedConn is the connection that a request was sent on.
type usedConn struct {
	sent atomic.Bool // there is one
	name atomic.Value
}

// traceConn returns a context for one request, which reports its connection.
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

// exchange is one request and its answer.
type exchange struct {
	recorder                  *recorder
	method                    string
	path, query               string
	requestBody, responseBody []byte // the bodies
	status                    int
	header                    http.Header
	parts                     []*exchange // the calls of a batch
}
