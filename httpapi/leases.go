package httpapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"

	"leasehold/cluster"
	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/httpapi/wire/render"
	"leasehold/lease"
)

// acquire handles POST /v1/acquire. With wait_ms, it blocks until the lease is granted or the wait
// ends.
func (s *Server) acquire(c *call) (response, error) {
	cmd, err := s.acquireCommand(c)
	if err != nil {
		return response{}, err
	}
	ctx, stop := acquireContext(c, cmd)
	defer stop()
	out, err := s.backend.Acquire(ctx, cmd) // The backend is a *cluster.Node.
	if err != nil {
		return response{}, &acquireError{requestID: cmd.RequestID, err: err}
	}
	c.waited = out.Waited
	return response{body: grantOf(out), at: positionOf(out.Result.Entry)}, nil
}

// acquireCommand turns a request into a command. It fails if the request is invalid, if its API key
// does not cover the lease, or if the client has already disconnected.
func (s *Server) acquireCommand(c *call) (lease.Acquire, error) {
	cmd, err := decode.Acquire(c.body, s.ttlBounds)
	if err != nil {
		return lease.Acquire{}, err
	}
	if err := c.checkWrite(cmd.Name); err != nil {
		return lease.Acquire{}, err
	}
	if cmd.RequestID, err = requestID(c, cmd.RequestID); err != nil {
		return lease.Acquire{}, err
	}
	return cmd, c.checkConnected()
}

// acquireContext returns the context of an acquire. If the acquire may wait, the context also ends when
// the client disconnects or its API key is removed. The caller must call stop.
func acquireContext(c *call, cmd lease.Acquire) (_ context.Context, stop func()) {
	if cmd.Wait == 0 {
		return c.r.Context(), func() {}
	}
	// Return the body's buffer to its pool now, so that a long wait does not retain it. An earlier
	// request may have made the buffer large.
	c.freeBody()
	c.cancelOnKeyRemoval()
	return untilDisconnect(c.r)
}

// requestID returns the request ID of an acquire. The ID is in the body or, after a redirect, in
// the query. If the client sent no ID, requestID generates one. An error response includes that ID,
// so the client can retry safely even if the outcome is unknown.
func requestID(c *call, inBody string) (string, error) {
	inQuery, ok := c.query["request_id"]
	switch {
	case !ok && inBody == "":
		return "r-" + rand.Text(), nil
	case !ok:
		return inBody, nil
	}
	if err := lease.CheckRequestID(inQuery); err != nil {
		return "", err
	}
	if inBody != "" && inBody != inQuery {
		return "", &lease.FieldError{
			Field:  "request_id",
			Detail: fmt.Sprintf("is %q in the body and %q in the query; send only one request ID", inBody, inQuery),
		}
	}
	return inQuery, nil
}

// renew handles POST /v1/renew.
func (s *Server) renew(c *call) (response, error) {
	cmd, err := decode.Renew(c.body, s.ttlBounds)
	if err != nil {
		return response{}, err
	}
	if err := c.checkWrite(cmd.Name); err != nil {
		return response{}, err
	}
	if cmd.UnrenewedSince, err = decode.UnrenewedSince(c.r.Header); err != nil {
		return response{}, err
	}
	if err := c.checkConnected(); err != nil {
		return response{}, err
	}
	out, err := s.backend.Renew(c.r.Context(), cmd)
	if err != nil {
		return response{}, err
	}
	return response{body: grantOf(out), at: positionOf(out.Result.Entry)}, nil
}

// release handles POST /v1/release.
func (s *Server) release(c *call) (response, error) {
	cmd, err := decode.Release(c.body)
	if err != nil {
		return response{}, err
	}
	if err := c.checkWrite(cmd.Name); err != nil {
		return response{}, err
	}
	out, err := s.backend.Release(c.r.Context(), cmd)
	if err != nil {
		return response{}, err
	}
	return response{body: render.Release(cmd, out.Result), at: positionOf(out.Result.Entry)}, nil
}

// lease handles GET /v1/leases/{name}.
func (s *Server) lease(c *call) (response, error) {
	// ServeMux matches the escaped path and unescapes the name afterwards. So "a%2Fb" arrives as
	// "a/b", and "%2e%2e" arrives as "..", which is not a valid name.
	name := c.r.PathValue("name")
	if err := lease.CheckNameOrSlot(name); err != nil {
		return response{}, err
	}
	consistency, err := c.consistency()
	if err != nil {
		return response{}, err
	}
	view, read, err := s.backend.Lease(c.r.Context(), name, consistency)
	if err != nil {
		return response{}, err
	}
	l := LeaseOf(view)
	l.ClusterID, l.Term, l.Index = read.ClusterID, read.Term, read.Index
	l.StaleRead = staleRead(read)
	return response{body: l, at: position{read.Term, read.Index}}, nil
}

// leases handles GET /v1/leases.
func (s *Server) leases(c *call) (response, error) {
	var q cluster.LeaseQuery
	var err error
	if q.Prefix, err = decode.Prefix("prefix", c.query["prefix"]); err != nil {
		return response{}, err
	}
	if q.After, err = decode.Prefix("after", c.query["after"]); err != nil {
		return response{}, err
	}
	if q.Limit, err = c.pageSize(); err != nil {
		return response{}, err
	}
	consistency, err := c.consistency()
	if err != nil {
		return response{}, err
	}
	page, read, err := s.backend.Leases(c.r.Context(), q, consistency)
	if err != nil {
		return response{}, err
	}
	envelope := wire.Leases{Leases: []wire.Lease{}, Next: page.Next, Index: read.Index, StaleRead: staleRead(read)}
	return viewsResponse(envelope, page.Leases, LeaseOf, position{read.Term, read.Index}), nil
}

// requests handles GET /v1/requests/{request_id}, the lookup of an acquire's outcome.
func (s *Server) requests(c *call) (response, error) {
	q := cluster.RequestQuery{ID: c.r.PathValue("request_id")}
	if err := lease.CheckRequestID(q.ID); err != nil {
		return response{}, err
	}
	if name, given := c.query["name"]; given {
		if err := lease.CheckNameOrSlot(name); err != nil {
			return response{}, err
		}
		q.Name = name
	}
	consistency, err := c.consistency()
	if err != nil {
		return response{}, err
	}
	views, read, err := s.backend.Requests(c.r.Context(), q, consistency)
	if err != nil {
		return response{}, err
	}
	return viewsResponse([]wire.Request{}, views, requestOf, position{read.Term, read.Index}), nil
}

const renewPath = "/v1/renew"

// refuseUnsupportedCondition refuses a request that has the header of a conditional renewal on a
// route that would ignore it. Otherwise the client would rely on a check that is never made.
func refuseUnsupportedCondition(r *http.Request, rt route) error {
	if _, given := r.Header[decode.UnrenewedHeader]; given && rt.pattern != renewPath {
		return &lease.FieldError{Field: decode.UnrenewedHeader, Detail: "is supported only by POST " + renewPath + "; send a conditional renewal as a separate request"}
	}
	return nil
}

// renewMany handles POST /v1/renew-many, which renews many grants of one holder with a single log
// entry. Each renewal has its own result.
func (s *Server) renewMany(c *call) (response, error) {
	cmd, err := decode.RenewMany(c.body)
	if err != nil {
		return response{}, err
	}
	for _, renewal := range cmd.Renewals {
		if err := c.checkWrite(renewal.Name); err != nil {
			return response{}, err
		}
	}
	if err := c.checkConnected(); err != nil {
		return response{}, err
	}
	entry, outcomes, err := s.backend.RenewMany(c.r.Context(), cmd)
	if err != nil {
		return response{}, err
	}
	body := wire.RenewMany{Results: make([]wire.RenewResult, 0, len(outcomes)), Term: entry.Term, Index: entry.Index}
	for i, outcome := range outcomes {
		r := renewResultOf(cmd.Renewals[i], outcome)
		body.Results = append(body.Results, r)
		s.meter.Answered("renew", cmp.Or(r.Code, "ok"))
	}
	return response{body: body, at: positionOf(entry)}, nil
}

func renewResultOf(renewal lease.Renewal, r cluster.Answer) wire.RenewResult {
	if r.Err != nil {
		p, _ := problem(r.Err)
		return render.RefusedRenewal(renewal, p)
	}
	return render.Renewal(renewal, r.Result, r.Remaining)
}

// revoke handles POST /v1/revoke.
func (s *Server) revoke(c *call) (response, error) {
	cmd, err := decode.Revoke(c.body)
	if err != nil {
		return response{}, err
	}
	if c.key != nil {
		cmd.By = c.key.Name
	}
	c.notes = []any{"name", cmd.Name, "token", cmd.Token, "reason", cmd.Reason}
	out, err := s.backend.Revoke(c.r.Context(), cmd)
	if err != nil {
		return response{}, &revokeError{err}
	}
	return response{body: render.Revoke(cmd, out.Result), at: positionOf(out.Result.Entry)}, nil
}

// revokeError wraps the error of a revoke. The sender is an operator and not the holder, so
// lease_lost needs different advice.
type revokeError struct{ err error }

func (e *revokeError) Error() string { return e.err.Error() }
func (e *revokeError) Unwrap() error { return e.err }
