package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// maxResponseSize limits a response body, in bytes. It is larger than a full page of leases whose
// values have the maximum size and consist only of escaped bytes.
const maxResponseSize = 64 << 20

// maxPreallocation limits the buffer that is allocated in advance because of Content-Length.
const maxPreallocation = 256 << 10

// response is an HTTP response that has been read completely, unless it is a stream.
type response struct {
	status   int
	location string
	origin   origin
	node     string // the server's node ID, or ""
	term     uint64 // the server's Raft term, or 0
	members  string // the value of membersHeader
	listed   bool   // the server has confirmed the list of servers in the request
	gateway  bool   // the server is a gateway
	closed   bool   // the server has closed the connection
	body     []byte
	value    any           // the decoded body, or nil if it has not been decoded
	stream   io.ReadCloser // the unread body, if the request asked for a stream and got it
}

// discard closes the stream of a response that is not used.
func (res response) discard() {
	if res.stream != nil {
		_ = res.stream.Close()
	}
}

func readResponse(resp *http.Response, err error) (response, error) {
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	var text bytes.Buffer
	text.Grow(int(min(max(resp.ContentLength, 0), maxPreallocation)) + bytes.MinRead) // avoids repeated growth
	if _, err := text.ReadFrom(io.LimitReader(resp.Body, maxResponseSize)); err != nil {
		return response{}, err
	}
	return newResponse(resp, text.Bytes()), nil
}

func newResponse(resp *http.Response, body []byte) response {
	term, _ := strconv.ParseUint(resp.Header.Get("X-Leasehold-Term"), 10, 64) // a proxy may drop the header
	return response{
		status: resp.StatusCode, location: resp.Header.Get("Location"), origin: originOf(resp.Header, body),
		listed: resp.Header.Get(listedHeader) == "true", closed: resp.Close, term: term, body: body,
		gateway: resp.Header.Get(gatewayHeader) == "true", members: resp.Header.Get(membersHeader),
		node: resp.Header.Get("X-Leasehold-Node"),
	}
}

// verdict is what an attempt reveals about its request. It determines whether the call retries.
type verdict int

const (
	// definitive means that the cluster has reported success or a refusal. The call ends.
	definitive verdict = iota
	// noEffect means that the attempt changed nothing, as after a 503 or a failure to connect. The
	// call retries at the next server.
	noEffect
	// unknownEffect means that the attempt may or may not have had an effect, as when the
	// connection broke after the request was sent. The call retries at the next server, unless the
	// request is not idempotent.
	unknownEffect
	// notLeasehold means that something other than a leasehold server has responded.
	notLeasehold
)

// outcome is the result of an attempt. err is set if there was no response. Once the outcome has
// been classified, err is also set if the response is not a success.
type outcome struct {
	response
	verdict    verdict
	err        *Error
	server     string // the server at which the attempt has ended
	redirected bool   // another server received the request first
}

// redirectTarget returns the base URL of the server that a redirect points to, and the full URL.
func (res response) redirectTarget(from string) (server, target string, ok bool) {
	base, err := url.Parse(from)
	if err != nil {
		return "", "", false
	}
	to, err := base.Parse(res.location)
	if err != nil || res.location == "" || to.Host == "" {
		return "", "", false
	}
	// A redirect may stay at the same IP address of a name, but cannot choose an address.
	if to.User = nil; to.Host == base.Host {
		to.User = base.User
	}
	return (&url.URL{Scheme: to.Scheme, User: to.User, Host: to.Host}).String(), to.String(), true
}

// classified returns the outcome with its response classified. An outcome that already has an error
// is returned unchanged.
func (o outcome) classified(server string, r request) outcome {
	if o.err != nil {
		return o
	}
	return o.classify(server, r)
}

// classify determines what a server's response means for the request. Another service may have
// taken over the address of a node, so a success counts only if its body matches the request.
// Recognizing leasehold by a response header would be less reliable, because a proxy may drop the
// header.
func (res response) classify(server string, r request) outcome {
	if res.status >= 200 && res.status <= 299 {
		if r.stream != nil && res.stream == nil {
			what := fmt.Sprintf("%s (the content type is not %s)", excerpt(res.body), r.stream.contentType)
			return outcome{response: res, verdict: notLeasehold, err: unexpectedResponse(server, res.status, what)}
		}
		if r.matches != nil && !r.matches(&res) {
			return res.fromOtherService(r, unexpectedResponse(server, res.status, excerpt(res.body)))
		}
		return outcome{response: res, verdict: definitive}
	}
	e := &Error{Server: withoutIP(server)}
	known := json.Unmarshal(res.body, &e.Problem) == nil && e.Code != ""
	if !known {
		e = unexpectedResponse(server, res.status, excerpt(res.body))
	}
	e.Status = res.status
	switch {
	case res.status == http.StatusTemporaryRedirect,
		known && (res.status == http.StatusServiceUnavailable || res.status == http.StatusMisdirectedRequest):
		return outcome{response: res, verdict: noEffect, err: e}
	case known && r.isFinalRenewal() && isLocalRefusal(res.status, r):
		return outcome{response: res, verdict: noEffect, err: e}
	case known && e.Code == codeUnknown && r.writes():
		return outcome{response: res, verdict: unknownEffect, err: e}
	case known && res.status == http.StatusInternalServerError && r.writes():
		// The node had an internal error, possibly after it had proposed the log entry.
		e.Code, e.Detail = codeUnknown, fmt.Sprintf("%s: %s; the request may or may not have taken effect", e.Code, e.Detail)
		return outcome{response: res, verdict: unknownEffect, err: e}
	case !known && (res.status == http.StatusBadGateway || res.status == http.StatusServiceUnavailable || res.status == http.StatusGatewayTimeout):
		// A proxy lost the request or its response.
		return lostResponse(server, r, errors.New(strings.TrimPrefix(e.Detail, host(server)+": ")))
	case !known:
		return res.fromOtherService(r, e)
	}
	return outcome{response: res, verdict: definitive, err: e}
}

// fromOtherService returns the outcome of a response that no leasehold server would send. The sender may
// be a proxy that has forwarded the request. That makes the outcome unknown if the request cannot be
// repeated. A release is unknown only after a server error, because the client remembers such a release
// and repeats it in the background, which is useless against a proxy that refuses every release.
func (res response) fromOtherService(r request, e *Error) outcome {
	serverError := res.status >= 500
	if isUnknown := r.notIdempotent || r.outlastsProxy && serverError; !isUnknown {
		return outcome{response: res, verdict: notLeasehold, err: e}
	}
	e.mayBeForwarded = true
	e.Detail += "; the request may or may not have taken effect"
	if serverError {
		e.Code = codeUnknown // as after a node's own 500
	}
	return outcome{response: res, verdict: unknownEffect, err: e}
}

// isLocalRefusal reports whether a status depends on the keys or the load of one server, so that
// another server may accept the renewal. A forbidden batch must instead be split without delay.
func isLocalRefusal(status int, r request) bool {
	forbidden := status == http.StatusForbidden && r.path != "/v1/renew-many"
	return forbidden || status == http.StatusUnauthorized || status == http.StatusTooManyRequests
}

// lostResponse returns the outcome of a request that was sent but got no response.
func lostResponse(server string, r request, cause error) outcome {
	if r.writes() {
		return outcome{verdict: unknownEffect, err: outcomeUnknown(server, cause)}
	}
	return outcome{verdict: noEffect, err: unreachable(server, cause)}
}

// excerpt returns the start of an unexpected body, for an error message.
func excerpt(body []byte) string {
	const most = 200
	if len(body) > most {
		body = append(body[:most:most], "…"...)
	}
	return string(bytes.ToValidUTF8(bytes.TrimSpace(body), []byte("?")))
}

func decode(body []byte, into any, server string) error {
	if err := json.Unmarshal(body, into); err != nil {
		return unexpectedResponse(server, http.StatusOK, excerpt(body))
	}
	return nil
}

// streamOptions describes a response whose body is returned to the caller unread.
type streamOptions struct {
	// ctx bounds the reading of the body. The context of an attempt bounds only the wait for the header.
	ctx         context.Context
	contentType string
	idleTimeout time.Duration // how long one read may block
}

// isStream reports whether a response is the stream that was requested.
func (s *streamOptions) isStream(resp *http.Response) bool {
	return resp.StatusCode == http.StatusOK && strings.HasPrefix(resp.Header.Get("Content-Type"), s.contentType)
}

// roundTrip sends a request. It returns the expected stream unread, and reads any other response
// to its end.
func (s *streamOptions) roundTrip(hc *http.Client, req *http.Request) (response, error) {
	attempt := req.Context()
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(attempt))
	stopCaller := context.AfterFunc(s.ctx, func() { cancel(context.Cause(s.ctx)) })
	body := &streamBody{ctx: ctx, idleTimeout: s.idleTimeout, end: func(cause error) { stopCaller(); cancel(cause) }}
	stopAttempt := context.AfterFunc(attempt, func() { cancel(context.Cause(attempt)) })
	defer stopAttempt()

	resp, err := hc.Do(req.WithContext(ctx))
	if err != nil {
		defer body.end(nil)
		return response{}, body.explain(err)
	}
	body.body = resp.Body
	if !s.isStream(resp) {
		defer body.end(nil)
		res, err := readResponse(resp, nil)
		return res, body.explain(err)
	}
	if !stopAttempt() { // the attempt has ended just now, and is cancelling the stream
		_ = body.Close()
		return response{}, context.Cause(attempt)
	}
	res := newResponse(resp, nil)
	res.stream = body
	return res, nil
}

// streamBody is a response body that may take any time in total. A read fails with
// context.DeadlineExceeded if no data arrives for idleTimeout.
type streamBody struct {
	body        io.ReadCloser
	ctx         context.Context // context of the HTTP request
	end         func(cause error)
	idleTimeout time.Duration
}

func (b *streamBody) Read(p []byte) (int, error) {
	watchdog := time.AfterFunc(b.idleTimeout, func() { b.end(context.DeadlineExceeded) })
	defer watchdog.Stop()
	n, err := b.body.Read(p)
	return n, b.explain(err)
}

func (b *streamBody) Close() error {
	b.end(nil)
	return b.body.Close()
}

// explain replaces the error of a cancelled request by the reason for the cancellation.
func (b *streamBody) explain(err error) error {
	switch cause := context.Cause(b.ctx); {
	case err != nil && cause == io.EOF:
		return callerError{cause} // a reader would take the bare cause for the end of the body
	case err != nil && err != io.EOF && cause != nil:
		return cause
	}
	return err
}
