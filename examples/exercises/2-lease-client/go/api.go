package main

// This file has the types and the HTTP code that your client uses. Read it, but do not change it.

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

// State is what the client believes about a lease.
type State string

// The program may work under a lease that is Held, and may finish its work while it is Uncertain.
const (
	Held      State = "held"
	Uncertain State = "uncertain"
	Lost      State = "lost"
	Released  State = "released"
)

// ErrorKind says why a call has failed.
type ErrorKind string

// The README says when to report each kind.
const (
	NotAcquired     ErrorKind = "NotAcquired"
	InvalidArgument ErrorKind = "InvalidArgument"
	LeaseLost       ErrorKind = "LeaseLost"
	Unavailable     ErrorKind = "Unavailable"
	OutcomeUnknown  ErrorKind = "OutcomeUnknown"
	LeaseholdError  ErrorKind = "LeaseholdError"
)

// Error is the error that Acquire and Release return.
type Error struct {
	Kind    ErrorKind
	Message string
	Code    string // for NotAcquired: the code of the response
	Holder  string // for NotAcquired: the current holder, if there is one
}

func (e *Error) Error() string { return string(e.Kind) + ": " + e.Message }

// Request is the body of an acquire, a renewal or a release. Fields that are zero are not sent.
type Request struct {
	Name      string `json:"name,omitempty"`
	Holder    string `json:"holder,omitempty"`
	TTLMillis int64  `json:"ttl_ms,omitempty"`
	RequestID string `json:"request_id,omitempty"`
	Token     uint64 `json:"token,omitempty"`
}

// Response is an HTTP response. Fields that the body does not contain are zero.
type Response struct {
	Status   int    `json:"-"`
	Location string `json:"-"` // the URL in the Location header of a 307

	// These fields belong to a 200.
	Name   string `json:"name"`
	Holder string `json:"holder"`
	Token  uint64 `json:"token"`

	// These fields belong to a refusal.
	Code   string `json:"code"`
	Detail string `json:"detail"`
	Lease  struct {
		Holder string `json:"holder"`
	} `json:"lease"`
}

// ErrNotSent means that no connection was made, so the request cannot have taken effect.
var ErrNotSent = errors.New("the request was not sent")

// Each request gets a new connection, so that a failure to connect is the only way not to send it.
var transport = &http.Transport{DisableKeepAlives: true}

// Post sends one request to a URL such as http://127.0.0.1:8001/v1/acquire, and returns within the
// timeout. It does not follow redirects and does not retry. Any status counts as a response.
//
// If errors.Is(err, ErrNotSent), nothing was sent. After any other error, the request may or may
// not have taken effect.
func Post(url string, request Request, timeout time.Duration) (Response, error) {
	if timeout <= 0 {
		return Response{}, fmt.Errorf("%w: no time is left", ErrNotSent)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	body, _ := json.Marshal(request) // a Request contains only strings and numbers
	out, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil || out.URL.Scheme != "http" {
		return Response{}, fmt.Errorf("%w: %q is not an http:// URL", ErrNotSent, url)
	}
	out.Header.Set("Content-Type", "application/json")
	in, err := transport.RoundTrip(out)
	if err != nil && !connected.Load() {
		return Response{}, fmt.Errorf("%w: %w", ErrNotSent, err)
	} else if err != nil {
		return Response{}, fmt.Errorf("no response from %s: %w", url, err)
	}
	defer in.Body.Close()
	if body, err = io.ReadAll(io.LimitReader(in.Body, 1<<20)); err != nil {
		return Response{}, fmt.Errorf("incomplete response from %s: %w", url, err)
	}
	var response Response
	if json.Unmarshal(body, &response) != nil {
		response = Response{} // the body did not come from a leasehold node
	}
	response.Status, response.Location = in.StatusCode, in.Header.Get("Location")
	return response, nil
}
