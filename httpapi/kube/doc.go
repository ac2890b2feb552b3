// Package kube represents leases as objects of the Kubernetes API, for programs that elect their
// leader with client-go. The Kubernetes Lease b in namespace a is the lease a/b, and it exists
// while that lease is held. Its uid is the fencing token, and its resourceVersion is the log index
// of the last renewal.
//
// A [Lease] is the object that the server sends, a [Body] contains the fields that the server reads
// from a request, and a [Status] is an error response. The HTTP handlers are in
// httpapi/internal/kubeapi.
package kube
