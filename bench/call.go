package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// attemptError describes a failed attempt.
type attemptError struct {
	code   string // the API's error code, or "connection" or "timeout"
	status int    // HTTP status, or 0 if there was no response
	cause  error
	// retryAfter is the server's estimate of how long to wait before a retry can succeed.
	retryAfter time.Duration
}

func (e *attemptError) Error() string { return fmt.Sprintf("%s: %v", e.code, e.cause) }

// call sends an acquire, renew or release, depending on the type of request. It returns a token
// only for an acquire.
func (w *worker) call(ctx context.Context, request any) (token uint64, err error) {
	if now := time.Now(); !now.Before(w.run.begin) && now.Before(w.run.end) {
		w.requests++
	}
	if w.program != nil {
		return callBy(ctx, w.program, request)
	}
	body, err := json.Marshal(request)
	if err != nil {
		return 0, err
	}
	switch r := request.(type) {
	case wire.AcquireRequest:
		var grant struct {
			Token uint64 `json:"token"`
		}
		err = w.post(ctx, "/v1/acquire", body, time.Duration(r.WaitMillis)*time.Millisecond, &grant)
		return grant.Token, err
	case wire.RenewRequest:
		return 0, w.post(ctx, "/v1/renew", body, 0, nil)
	}
	return 0, w.post(ctx, "/v1/release", body, 0, nil)
}

// callBy sends a request through package client, as an application would.
func callBy(ctx context.Context, program *client.API, request any) (token uint64, err error) {
	switch r := request.(type) {
	case wire.AcquireRequest:
		var g wire.Grant
		g, err = program.Acquire(ctx, r)
		token = g.Token
	case wire.RenewRequest:
		_, err = program.Renew(ctx, r)
	case wire.ReleaseRequest:
		_, err = program.Release(ctx, r)
	}
	if failed, ok := errors.AsType[*client.Error](err); ok {
		return 0, &attemptError{code: failed.Code, status: failed.Status, cause: err, retryAfter: failed.RetryAfter()}
	}
	return token, err
}

// post sends one request over the worker's own connection, and connects first if necessary. wait is
// how long the request may wait in a queue. If into is not nil, post decodes the response into it.
func (w *worker) post(ctx context.Context, path string, body []byte, wait time.Duration, into any) error {
	if w.conn == nil {
		w.address = w.run.target()
		conn, err := dial(ctx, w.address, w.run.config)
		if err != nil {
			return &attemptError{code: "connection", cause: err}
		}
		w.conn = conn
	}
	status, response, err := w.conn.post(path, body, wait)
	var timeout net.Error
	switch {
	case errors.As(err, &timeout) && timeout.Timeout():
		return &attemptError{code: "timeout", cause: err}
	case err != nil:
		return &attemptError{code: "connection", cause: err}
	case status != http.StatusOK:
		return refusal(status, response)
	case into == nil:
		return nil
	}
	return json.Unmarshal(response, into)
}

func refusal(status int, response []byte) error {
	var problem wire.Problem
	if json.Unmarshal(response, &problem) != nil || problem.Code == "" {
		problem.Code, problem.Detail = fmt.Sprintf("status_%d", status), http.StatusText(status)
	}
	failed := &attemptError{code: problem.Code, status: status, cause: errors.New(problem.Detail)}
	if problem.RetryAfterMillis != nil {
		failed.retryAfter = time.Duration(*problem.RetryAfterMillis) * time.Millisecond
	}
	return failed
}
