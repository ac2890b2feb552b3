package httpapi

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net/http"
	"strconv"

	"leasehold/cluster"
	"leasehold/httpapi/wire"
	"leasehold/lease"
	"leasehold/strictjson"
	"leasehold/utf8text"
)

// acquire handles POST /v1/acquire. With wait_ms, it blocks until the lease is granted or the wait
// ends.
func (s *Server) acquire(c *call) (response, error) {
	cmd, err := decodeAcquire(c.body, s.ttl)
	if err != nil {
		return response{}, err
	}
	if err := c.checkWrite(cmd.Name); err != nil {
		return response{}, err
	}
	if cmd.RequestID, err = requestID(c, cmd.RequestID); err != nil {
		return response{}, err
	}
	if err := c.checkConnected(); err != nil {
		return response{}, err
	}
	ctx, stop := c.r.Context(), func() {}
	if cmd.Wait > 0 {
		// Return the body's buffer to its pool now, so that a long wait does not retain it. An
		// earlier request may have made the buffer large.
		c.freeBody()
		c.cancelOnKeyRemoval()
		ctx, stop = untilDisconnect(c.r)
	}
	defer stop()
	out, err := s.backend.Acquire(ctx, cmd)
	if err != nil {
		return response{}, &acquireError{cmd.RequestID, err}
	}
	c.waited = out.Waited
	return response{body: grantOf(out), at: positionOf(out.Result.Entry)}, nil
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
	cmd, err := decodeRenew(c.body, s.ttl)
	if err != nil {
		return response{}, err
	}
	if err := c.checkWrite(cmd.Name); err != nil {
		return response{}, err
	}
	if cmd.UnrenewedSince, err = c.unrenewedSince(); err != nil {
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
	cmd, err := decodeRelease(c.body)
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
	return response{body: releaseOf(cmd, out), at: positionOf(out.Result.Entry)}, nil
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
	if q.Prefix, err = c.namePrefix("prefix"); err != nil {
		return response{}, err
	}
	if q.After, err = c.namePrefix("after"); err != nil {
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

// unrenewedHeader makes a renewal conditional. Its value is a log index, which the client takes
// from an earlier response about the grant. The renewal is refused if the grant was renewed after
// that index. Without the condition, an attempt that the network has delayed could restore an old
// value or TTL. This package only parses the header; package cluster checks the condition.
const unrenewedHeader = "X-Leasehold-Unrenewed-Since"

const renewPath = "/v1/renew"

// refuseUnsupportedCondition refuses a request that has unrenewedHeader on a route that would
// ignore the header. Otherwise the client would rely on a check that is never made.
func refuseUnsupportedCondition(r *http.Request, rt route) error {
	if _, given := r.Header[unrenewedHeader]; given && rt.pattern != renewPath {
		return &lease.FieldError{Field: unrenewedHeader, Detail: "is supported only by POST " + renewPath + "; send a conditional renewal as a separate request"}
	}
	return nil
}

// unrenewedSince returns the index in the header, or nil if the request has no such header.
func (c *call) unrenewedSince() (*uint64, error) {
	values := c.r.Header[unrenewedHeader]
	if len(values) == 0 {
		return nil, nil
	}
	if len(values) > 1 {
		return nil, &lease.FieldError{Field: unrenewedHeader, Detail: "is given twice"}
	}
	since, err := strconv.ParseUint(values[0], 10, 64)
	if err != nil {
		return nil, &lease.FieldError{Field: unrenewedHeader, Detail: fmt.Sprintf("must be an index, not %q", utf8text.Clip(values[0]))}
	}
	return &since, nil
}

var (
	renewManyFields = strictjson.Fields{Names: []string{"holder", "renewals"}, Required: 2}
	renewalFields   = strictjson.Fields{Names: []string{"name", "token"}, Required: 2}
)

// renewMany handles POST /v1/renew-many, which renews many grants of one holder with a single log
// entry. Each renewal has its own result.
func (s *Server) renewMany(c *call) (response, error) {
	cmd, err := decodeRenewMany(c.body)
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
	w := wire.RenewResult{Name: renewal.Name, Token: renewal.Token, Renewed: r.Err == nil}
	if r.Err != nil {
		p, _ := problem(r.Err)
		w.Code, w.Detail, w.How, w.By, w.Index = p.Code, p.Detail, p.How, p.By, p.Index
		return w
	}
	ttl := r.Result.Lease.Grant.TTL
	w.TTLMillis, w.RemainingMillis = ttl.Milliseconds(), remaining(r.Remaining, ttl)
	return w
}

// decodeRenewMany reads the body of POST /v1/renew-many.
func decodeRenewMany(body []byte) (lease.RenewMany, error) {
	var cmd lease.RenewMany
	names := make(map[string]bool)
	err := strictjson.ReadObject(body, renewManyFields, func(r *strictjson.Reader, field string) (err error) {
		if field == "holder" {
			cmd.Holder, err = checkedString(r, lease.CheckHolder)
			return err
		}
		return r.Objects(lease.MaxRenewals, renewalFields, func() func(string) error {
			cmd.Renewals = append(cmd.Renewals, lease.Renewal{})
			renewal := &cmd.Renewals[len(cmd.Renewals)-1]
			return func(field string) (err error) {
				if field == "token" {
					renewal.Token, err = r.Uint(anyToken)
					return err
				}
				if renewal.Name, err = checkedString(r, lease.CheckNameOrSlot); err != nil {
					return err
				}
				if names[renewal.Name] {
					return r.Refuse("%s is given twice", renewal.Name)
				}
				names[renewal.Name] = true
				return nil
			}
		})
	})
	return cmd, err
}

// revoke handles POST /v1/revoke.
func (s *Server) revoke(c *call) (response, error) {
	cmd, err := decodeRevoke(c.body)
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
	return response{
		body: wire.Revoke{Name: cmd.Name, Token: cmd.Token, Index: endedAt(out.Result), Already: out.Result.Already},
		at:   positionOf(out.Result.Entry),
	}, nil
}

// revokeError wraps the error of a revoke. The sender is an operator and not the holder, so
// lease_lost needs different advice.
type revokeError struct{ err error }

func (e *revokeError) Error() string { return e.err.Error() }
func (e *revokeError) Unwrap() error { return e.err }

var revokeFields = strictjson.Fields{Names: []string{"name", "token", "reason"}, Required: 3}

// decodeRevoke reads the body of a revoke.
func decodeRevoke(body []byte) (lease.Revoke, error) {
	var cmd lease.Revoke
	err := strictjson.ReadObject(body, revokeFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "name":
			cmd.Name, err = checkedString(r, lease.CheckNameOrSlot)
		case "token":
			cmd.Token, err = r.Uint(anyToken)
		case "reason":
			cmd.Reason, err = checkedString(r, lease.CheckReason)
		}
		return err
	})
	return cmd, err
}
