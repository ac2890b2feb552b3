// Package kubeapi implements the part of the Kubernetes API that client-go's leader election and
// kubectl need. A Kubernetes Lease is an ordinary lease of the cluster; package kube describes the
// mapping and defines the objects.
//
// Package httpapi routes and authenticates each request, calls a handler from [Routes], and writes
// the response or the error. Start reading at leases.go.
package kubeapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"leasehold/cluster"
	"leasehold/cluster/keys"
	"leasehold/fsm"
	"leasehold/httpapi/kube"
	"leasehold/httpapi/wire"
	"leasehold/internal/strictjson"
	"leasehold/lease"
)

// ErrNotFound reports that a Lease does not exist, which means that the lease is not held.
var ErrNotFound = errors.New("not found")

// Backend is the part of httpapi.Backend that the handlers use.
type Backend interface {
	Acquire(ctx context.Context, c lease.Acquire) (cluster.Outcome, error)
	Renew(ctx context.Context, c lease.Renew) (cluster.Outcome, error)
	Lease(ctx context.Context, name string, c cluster.Consistency) (cluster.LeaseView, cluster.Read, error)
	Leases(ctx context.Context, q cluster.LeaseQuery, c cluster.Consistency) (cluster.LeasePage, cluster.Read, error)
	Events(after uint64, limit int) fsm.EventPage
}

// Server is what a handler needs from the HTTP server. A value is bound to one request.
type Server interface {
	// CheckWrite returns an error if the request's API key may not write to the named lease.
	CheckWrite(name string) error
	// CheckConnected returns an error if the client has disconnected.
	CheckConnected() error
	// CancelOnKeyRemoval makes the request end when its API key is removed. It returns the
	// request's new context.
	CancelOnKeyRemoval() context.Context
	// Revoke ends a grant on behalf of the request's API key, and records that in the node's log.
	Revoke(cmd lease.Revoke) error
	// Compacted returns the error for a client that wants the events after index since, when the
	// node keeps only the events after index floor.
	Compacted(since, floor uint64) error
	// TakeTurn waits until the caller may do expensive work, such as encoding a page of Leases.
	TakeTurn() (end func())
	// Problem returns the status and the message that the server reports for err.
	Problem(err error) wire.Problem
}

// Request is a routed and authenticated request, with everything that its handler needs.
type Request struct {
	HTTP    *http.Request
	Query   map[string]string // the parsed query; contains only parameters that the route accepts
	Body    []byte            // valid only until the handler returns
	TTL     strictjson.Bounds // the TTLs that the node grants, in milliseconds
	Backend Backend
	Server  Server
}

// Response is the successful result of a handler. Either Body or Stream is set.
type Response struct {
	Body   any                // sent as JSON
	Stream func(Stream) error // sends JSON incrementally, until it returns
	// At has the term and index of the state that the response shows. If it is zero, the server
	// reports the last entry that the node has applied.
	At lease.Entry
}

// Stream is the body of a response that is sent incrementally.
type Stream interface {
	// Send writes and flushes data.
	Send(data []byte) error
	// SendUpTo sends data, which may be empty, and records that the client has now received every
	// change up to index. The server disconnects a client that stops reading and falls far behind.
	SendUpTo(index uint64, data []byte) error
	// Done is closed when the client has disconnected or the server is stopping.
	Done() <-chan struct{}
}

// Route is one endpoint of the Kubernetes API.
type Route struct {
	Method  string
	Pattern string    // an http.ServeMux pattern without a method
	Role    keys.Role // the role that an API key needs
	Query   []string  // the query parameters that the route accepts
	handle  func(*Request) (Response, error)
}

const (
	groupPath  = "/apis/" + kube.Group
	leasesPath = groupPath + "/namespaces/{namespace}/leases"
)

// Routes lists the endpoints. Kubernetes documents them, so they are not in openapi.yaml.
var Routes = []Route{
	{"GET", leasesPath + "/{name}", keys.Read, params("resourceVersion"), getLease},
	{"POST", leasesPath, keys.Write, params(), createLease},
	{"PUT", leasesPath + "/{name}", keys.Write, params(), updateLease},
	{"DELETE", leasesPath + "/{name}", keys.Admin, params(), deleteLease},
	{"GET", leasesPath, keys.Read, listParams, listLeases},
	{"GET", groupPath + "/leases", keys.Read, listParams, listLeases},
	{"GET", "/apis", keys.Read, params(), constant(kube.Groups)},
	{"GET", groupPath, keys.Read, params(), constant(kube.Resources)},
	// An elector posts a Kubernetes Event when its leadership changes, and `kubectl describe` lists
	// such Events. The server accepts and discards them.
	{"POST", "/api/v1/namespaces/{namespace}/events", keys.Write, params(), constant(kube.AnEvent)},
	{"POST", "/apis/events.k8s.io/v1/namespaces/{namespace}/events", keys.Write, params(), constant(kube.AnEvent)},
	{"GET", "/api/v1/namespaces/{namespace}", keys.Read, params(), getNamespace},
	{"GET", "/api/v1/namespaces/{namespace}/events", keys.Read, listParams, listEvents},
}

// Serve validates the values of the query parameters and calls the route's handler.
func (rt Route) Serve(r *Request) (Response, error) {
	if err := r.checkQuery(); err != nil {
		return Response{}, err
	}
	return rt.handle(r)
}

// constant returns a handler that always responds with body.
func constant(body any) func(*Request) (Response, error) {
	return func(*Request) (Response, error) { return Response{Body: body}, nil }
}

// listEvents lists the Kubernetes Events of a namespace. The list is always empty.
func listEvents(r *Request) (Response, error) {
	if r.boolParam("watch") {
		return Response{}, &lease.FieldError{Field: "watch", Detail: "is not supported for events, because this server does not store them"}
	}
	return Response{Body: kube.NoEvents}, nil
}

// getNamespace reports that every namespace exists. When a Lease is not found, kubectl requests
// the namespace to find out whether the Lease or the namespace is missing.
func getNamespace(r *Request) (Response, error) {
	return Response{Body: kube.NewNamespace(r.HTTP.PathValue("namespace"))}, nil
}

// Status converts a problem into the error object that Kubernetes clients expect. To an elector,
// a grant that has ended and a grant of another holder are both a conflict.
func Status(r *http.Request, p wire.Problem) kube.Status {
	if p.Code == "lease_lost" {
		p.Status = http.StatusConflict
	}
	return kube.NewStatus(p.Status, r.Method == http.MethodPost, p.Detail)
}

// appendJSON appends one line of JSON to b.
func appendJSON(b *bytes.Buffer, object any) {
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	_ = e.Encode(object) // every type of package kube can be marshalled
}
