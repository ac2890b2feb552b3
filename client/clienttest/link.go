package clienttest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/lease"
)

// maxBody is the largest request body that a real server accepts, in bytes.
const maxBody = 64 << 10

// A real server accepts these TTLs by default.
var ttlBounds = decode.MillisBounds(100*time.Millisecond, 24*time.Hour)

// errDisconnected ends a request that gets no response, because its context has ended.
var errDisconnected = errors.New("the connection is closed")

// link is the network between the clients of one holder and the node. It executes each request in
// the goroutine of its caller, so there are no connections that could outlive a test.
type link struct {
	node   *node
	holder string
}

// call is a request whose body has been read.
type call struct {
	*http.Request
	from link
	body []byte
	name string // the rest of the path, if the route ends with a slash
}

// routes are the endpoints that the server has. A handler runs with the node's mutex held, and
// returns a body to encode as JSON, or an *eventStream.
var routes = map[string]func(*node, call) (any, error){
	"POST /v1/acquire":    withBody((*node).acquire, func(c call) (lease.Acquire, error) { return decode.Acquire(c.body, ttlBounds) }),
	"POST /v1/renew":      withBody((*node).renew, func(c call) (lease.Renew, error) { return decode.Renew(c.body, ttlBounds) }),
	"POST /v1/renew-many": withBody((*node).renewMany, func(c call) (lease.RenewMany, error) { return decode.RenewMany(c.body) }),
	"POST /v1/release":    withBody((*node).release, func(c call) (lease.Release, error) { return decode.Release(c.body) }),
	"POST /v1/batch":      withBody((*node).batch, func(c call) ([]decode.Call, error) { return decode.Batch(c.body, ttlBounds) }),
	"POST /v1/revoke":     withBody((*node).revoke, func(c call) (lease.Revoke, error) { return decode.Revoke(c.body) }),
	"PUT /v1/registers/":  withBody((*node).putRegister, func(c call) (lease.Write, error) { return decode.Write(c.name, c.body) }),
	"GET /v1/registers/":  (*node).getRegister,
	"GET /v1/leases/":     (*node).getLease,
	"GET /v1/leases":      (*node).listLeases,
	"GET /v1/requests/":   (*node).lookUpRequest,
	"GET /v1/events":      (*node).watch,
	"GET /v1/status":      (*node).status,
	"GET /livez":          func(*node, call) (any, error) { return wire.Live{Live: true}, nil },
}

// withBody adapts a handler that takes the decoded body of its request.
func withBody[Body any](handle func(*node, call, Body) (any, error), read func(call) (Body, error)) func(*node, call) (any, error) {
	return func(n *node, c call) (any, error) {
		if len(c.body) > maxBody {
			return nil, newProblem(http.StatusRequestEntityTooLarge, "body_too_large", "the body is too large: the limit is %d bytes", maxBody)
		}
		body, err := read(c)
		if err != nil {
			return nil, err
		}
		return handle(n, c, body)
	}
}

// RoundTrip implements [http.RoundTripper]. A silence blocks the request, and also the response if
// the silence begins while the request waits in a queue.
func (l link) RoundTrip(r *http.Request) (*http.Response, error) {
	c := call{Request: r, from: l}
	if r.Body != nil {
		defer r.Body.Close()
		var err error
		if c.body, err = io.ReadAll(io.LimitReader(r.Body, maxBody+1)); err != nil {
			return nil, err
		}
	}
	body, refusal := l.serve(c)
	if err := l.lockConnected(r.Context()); err != nil {
		return nil, err // always the case after errDisconnected
	}
	l.node.unlock()
	if refusal != nil {
		p := problemOf(refusal)
		return jsonResponse(r, p.Status, "application/problem+json", p)
	}
	if stream, ok := body.(*eventStream); ok {
		return response(r, http.StatusOK, "text/event-stream", stream), nil
	}
	return jsonResponse(r, http.StatusOK, "application/json", body)
}

// lockConnected blocks during a silence, and then locks the node, unless ctx has ended. Keeping the
// mutex ensures that the caller sees nothing that happens after the next silence has begun.
func (l link) lockConnected(ctx context.Context) error {
	n := l.node
	for ctx.Err() == nil {
		n.lock()
		if !l.isSilenced() {
			return nil
		}
		resumed := n.resumed
		n.unlock()
		select {
		case <-resumed:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// isSilenced reports whether the link is cut. The caller must hold the node's mutex.
func (l link) isSilenced() bool { return l.node.silenced[l.holder] }

func (l link) serve(c call) (any, error) {
	if l.lockConnected(c.Context()) != nil {
		return nil, errDisconnected
	}
	defer l.node.unlock()
	route := c.Method + " " + c.URL.Path
	if parts := strings.SplitAfterN(route, "/", 4); len(parts) == 4 { // "GET /", "v1/", "leases/", name
		route, c.name = strings.Join(parts[:3], ""), parts[3]
	}
	handle := routes[route]
	if handle == nil {
		return nil, newProblem(http.StatusNotFound, wire.CodeNotFound,
			"clienttest does not serve %s %s; it has leases, registers and events, so use real nodes to test other calls", c.Method, c.URL.Path)
	}
	return handle(l.node, c)
}

func jsonResponse(r *http.Request, status int, contentType string, body any) (*http.Response, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	return response(r, status, contentType, io.NopCloser(bytes.NewReader(text))), nil
}

func response(r *http.Request, status int, contentType string, body io.ReadCloser) *http.Response {
	return &http.Response{
		Status: fmt.Sprintf("%d %s", status, http.StatusText(status)), StatusCode: status,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: http.Header{"Content-Type": {contentType}, "X-Leasehold-Cluster": {clusterID}},
		Body:   body, ContentLength: -1, Request: r,
	}
}
