// Package httpapi serves the HTTP API of a node. It converts requests into the commands and queries
// of package cluster, and converts their results into JSON. The documentation of package lease
// defines the terms lease, grant, holder, fencing token, waiter and register.
//
//	request ──▶ Server ──▶ route ──▶ call ──▶ handler ──▶ Backend
//	                                             │
//	client ◀── writeResult ◀── response or error ┘
//
// # Where to start reading
//
// An acquire is a request for a lease (POST /v1/acquire). Follow an acquire through these files:
//
//   - routes.go lists the endpoints. [Server.ServeHTTP] finds the route of a request, and
//     Server.run checks the API key, reads the body and calls the handler.
//   - leases.go has the handler, Server.acquire. It decodes the body and calls the [Backend],
//     which is a *cluster.Node. The path to Raft continues in cluster/acquire.go.
//   - response.go sends the result if the handler succeeds.
//   - problem.go sends the error if the handler fails. Its table is the only place that maps errors
//     to codes and statuses.
//
// The other handlers are in files that are named after their subject. conn.go, conn_write.go and
// stream.go protect the node from slow clients. lab.go injects faults in lab mode (--lab), in which
// a user can cause failures on purpose. Package wire defines the JSON bodies, and internal/kubeapi
// implements the Kubernetes API. Two packages are shared with package clienttest: wire/decode reads
// the requests for leases and registers, and wire/render builds the responses.
//
// # Terms
//
//   - A route is a method and a path, with the query parameters that it accepts.
//   - A call is a request whose query has been parsed and whose body has been read.
//   - A stream is a response that is sent incrementally, such as that of GET /v1/events. The server
//     disconnects a client that reads its stream too slowly.
//   - A problem is the body of an error response (RFC 9457).
//
// # Design
//
// Handlers never write to the connection. They return a response or an error, and
// Server.writeResult sends it. As a result, the headers always precede the body, a panic can still
// become a well-formed 500 response, and each error is worded in one place.
//
// Input is validated strictly, because granting a lease on a misread request is worse than refusing
// the request. A field or parameter that is unknown, repeated, of the wrong type or out of bounds
// causes an error that names it. The server never changes a value that a client has sent. Package
// strictjson reads the bodies. A path such as /v1/leases/a/../b is refused before routing, because
// http.ServeMux would redirect it and thereby turn the name of one lease into the name of another.
package httpapi
