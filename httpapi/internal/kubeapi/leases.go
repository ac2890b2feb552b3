package kubeapi

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"leasehold/cluster"
	"leasehold/httpapi/kube"
	"leasehold/lease"
)

// An elector, a program that uses client-go's leader election, creates, reads and updates one
// Lease.
//
// Only a POST grants a lease. An elector updates the Lease by sending back the object that it read
// last, so the uid in a PUT identifies the grant to renew. An elector that has been replaced
// therefore cannot renew its successor's grant.

// leaseName returns the name of the lease, "namespace/name", for the Lease named rest in the
// request's namespace.
func leaseName(r *Request, rest string) (string, error) {
	name := r.HTTP.PathValue("namespace") + "/" + rest
	if strings.Contains(rest, "/") {
		return "", &lease.FieldError{Field: "metadata.name", Detail: "must not contain a slash"}
	}
	return name, lease.CheckName(name)
}

// leaseResponse returns a Lease in the format that the client has requested.
func leaseResponse(r *Request, l kube.Lease, e lease.Entry) Response {
	resp := Response{Body: l, At: e}
	if wantsTable(r.HTTP) {
		resp.Body = kube.TableOf(kube.List{Items: []kube.Lease{l}})
	}
	return resp
}

func wantsTable(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "as=Table") }

// readGrant returns the current grant of a lease, or ErrNotFound if the lease is not held.
func readGrant(r *Request, name string) (*lease.Grant, lease.Entry, error) {
	view, read, err := r.Backend.Lease(r.HTTP.Context(), name, cluster.Linearizable)
	at := lease.Entry{Index: read.Index, Term: read.Term}
	if err == nil && view.Lease.State() != lease.Held {
		err = fmt.Errorf("%w: nobody holds %s", ErrNotFound, name)
	}
	if err != nil {
		return nil, at, err
	}
	return view.Lease.Grant, at, nil
}

func getLease(r *Request) (Response, error) {
	name, err := leaseName(r, r.HTTP.PathValue("name"))
	if err != nil {
		return Response{}, err
	}
	g, at, err := readGrant(r, name)
	if err != nil {
		return Response{}, err
	}
	return leaseResponse(r, kube.Of(name, g), at), nil
}

// createLease acquires the lease.
func createLease(r *Request) (Response, error) {
	b, err := kube.Read(r.Body)
	if err != nil {
		return Response{}, &lease.FieldError{Field: "body", Detail: err.Error()}
	}
	name, err := leaseName(r, b.Name)
	if err != nil {
		return Response{}, err
	}
	ttl, err := ttlOf(r, b)
	if err != nil {
		return Response{}, err
	}
	if err := errors.Join(lease.CheckHolder(b.Holder), r.Server.CheckWrite(name)); err != nil {
		return Response{}, err
	}
	if err := r.Server.CheckConnected(); err != nil {
		return Response{}, err
	}
	out, err := r.Backend.Acquire(r.HTTP.Context(), lease.Acquire{Name: name, Holder: b.Holder, TTL: ttl, RequestID: "r-" + rand.Text()})
	if err != nil {
		return Response{}, err
	}
	return leaseResponse(r, kube.Of(name, out.Result.Lease.Grant), out.Result.Entry), nil
}

// ttlOf returns the duration of a Lease as a TTL, or an error if the duration is out of bounds.
func ttlOf(r *Request, b kube.Body) (time.Duration, error) {
	seconds := uint64(max(b.Seconds, 0))
	millis := min(seconds, r.TTL.Max+1) * 1000 // min prevents an overflow
	if millis < r.TTL.Min || millis > r.TTL.Max || seconds < 1 {
		return 0, &lease.FieldError{Field: "spec.leaseDurationSeconds", Detail: fmt.Sprintf("must be from 1 to %d, not %d", r.TTL.Max/1000, b.Seconds)}
	}
	return time.Duration(millis) * time.Millisecond, nil
}

// updateLease renews the grant whose token is the uid in the body.
func updateLease(r *Request) (Response, error) {
	b, err := kube.Read(r.Body)
	if err != nil {
		return Response{}, &lease.FieldError{Field: "body", Detail: err.Error()}
	}
	name, err := leaseName(r, r.HTTP.PathValue("name"))
	if err != nil {
		return Response{}, err
	}
	token, err := strconv.ParseUint(b.UID, 10, 64)
	if err != nil || token == 0 {
		return Response{}, &lease.FieldError{Field: "metadata.uid", Detail: "must be the uid of the Lease that the client read last"}
	}
	if err := r.Server.CheckWrite(name); err != nil {
		return Response{}, err
	}
	if b.Holder == "" {
		return ignoreRelease(r, name, token)
	}
	if err := errors.Join(lease.CheckHolder(b.Holder), r.Server.CheckConnected()); err != nil {
		return Response{}, err
	}
	ttl, err := ttlOf(r, b)
	if err != nil {
		return Response{}, err
	}
	out, err := r.Backend.Renew(r.HTTP.Context(), lease.Renew{Name: name, Holder: b.Holder, Token: token, TTL: ttl})
	if err != nil {
		return Response{}, err
	}
	return leaseResponse(r, kube.Of(name, out.Result.Lease.Grant), out.Result.Entry), nil
}

// ignoreRelease handles a PUT without a holder. It responds with the current Lease and changes
// nothing.
//
// An elector that is canceled reads the Lease and sends it back without a holder, even if the Lease
// belongs to its successor by then. Nothing in that request identifies the sender, and neither does
// the connection, which a proxy may share between clients. So the grant lasts until its TTL has
// passed. The status is 200 because an elector would retry after a conflict.
func ignoreRelease(r *Request, name string, token uint64) (Response, error) {
	g, at, err := readGrant(r, name)
	if errors.Is(err, ErrNotFound) || err == nil && g.Token != token {
		return leaseResponse(r, kube.Ended(lease.Event{Name: name, Token: token, Index: at.Index}), at), nil
	}
	if err != nil {
		return Response{}, err
	}
	return leaseResponse(r, kube.Of(name, g), at), nil
}

// deleteLease revokes the current grant on behalf of an operator. The same elector may acquire the
// lease again, with a new token.
func deleteLease(r *Request) (Response, error) {
	name, err := leaseName(r, r.HTTP.PathValue("name"))
	if err != nil {
		return Response{}, err
	}
	b, err := kube.ReadDelete(r.Body)
	if err != nil {
		return Response{}, &lease.FieldError{Field: "body", Detail: err.Error()}
	}
	if b.DryRun {
		return Response{}, &lease.FieldError{Field: "dryRun", Detail: "is not supported; nothing was deleted"}
	}
	// A delayed request could revoke the grant of a later holder.
	if err := r.Server.CheckConnected(); err != nil {
		return Response{}, err
	}
	g, at, err := readGrant(r, name)
	if err != nil {
		return Response{}, err
	}
	l := kube.Of(name, g)
	if b.UID != "" && b.UID != l.Metadata.UID {
		return Response{}, fmt.Errorf("%w: the uid of %s is %s, not %s", lease.ErrLost, name, l.Metadata.UID, b.UID)
	}
	if err := r.Server.Revoke(lease.Revoke{Name: name, Token: g.Token, Reason: "its Lease was deleted"}); err != nil {
		return Response{}, err
	}
	return Response{Body: l, At: at}, nil
}
