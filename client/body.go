package client

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"
)

// streaming describes a response whose body is returned to the caller unread.
type streaming struct {
	// ctx bounds the reading of the body. The context of an attempt bounds only the wait for the header.
	ctx         context.Context
	contentType string
	idleTimeout time.Duration // how long one read may block
}

// isStream reports whether a response is the stream that was requested.
func (s *streaming) isStream(resp *http.Response) bool {
	return resp.StatusCode == http.StatusOK && strings.HasPrefix(resp.Header.Get("Content-Type"), s.contentType)
}

// roundTrip sends a request. It returns the expected stream unread, and reads any other response
// to its end.
func (s *streaming) roundTrip(req *http.Request, send func(*http.Request) (*http.Response, error)) (answer, error) {
	attempt := req.Context()
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(attempt))
	stopCaller := context.AfterFunc(s.ctx, func() { cancel(context.Cause(s.ctx)) })
	body := &streamBody{ctx: ctx, idleTimeout: s.idleTimeout, end: func(cause error) { stopCaller(); cancel(cause) }}
	stopAttempt := context.AfterFunc(attempt, func() { cancel(context.Cause(attempt)) })
	defer stopAttempt()

	resp, err := send(req.WithContext(ctx))
	if err != nil {
		defer body.end(nil)
		return answer{}, body.explain(err)
	}
	body.body = resp.Body
	if !s.isStream(resp) {
		defer body.end(nil)
		a, err := readAnswer(resp)
		return a, body.explain(err)
	}
	if !stopAttempt() { // the attempt has ended just now, and is cancelling the stream
		_ = body.Close()
		return answer{}, context.Cause(attempt)
	}
	return answer{status: resp.StatusCode, origin: originOf(resp.Header, nil), stream: body}, nil
}

// streamBody is a response body that may take any time in total. A read fails with
// context.DeadlineExceeded if no data arrives for idleTimeout.
type streamBody struct {
	body        io.ReadCloser
	ctx         context.Context // of the HTTP request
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
	if err != nil && err != io.EOF && b.ctx.Err() != nil {
		return context.Cause(b.ctx)
	}
	return err
}
