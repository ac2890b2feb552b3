package fence

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

// body wraps the body of a fenced request. Reads fail as soon as a newer token arrives, because the
// client may have been paused while it was sending the body.
//
// A read that is blocked on the client is interrupted by setting a read deadline on the connection.
// This is safe only until the end of the body has been read. After that, net/http reads from the
// connection in the background to detect a disconnect. If that read hits the deadline, net/http
// treats it as a disconnect and cancels the context of this request and of all later requests on
// the connection. The connection must therefore be closed if the background read may have hit the
// deadline.
type body struct {
	io.ReadCloser
	writer http.ResponseWriter
	client context.Context // canceled when net/http considers the client disconnected

	mu          sync.Mutex    // guards the fields below
	reading     chan struct{} // closed when the read in progress returns; nil if there is none
	ended       bool          // the body has been read to its end or closed
	stale       error         // the error that reads return after a newer token has arrived
	deadlineSet bool          // the read deadline has been set
	mustClose   bool          // net/http may have hit the deadline, so the connection cannot be reused
}

// gracePeriod is how long interruptRead waits for two things that normally happen immediately: for a read
// to return if its data has already arrived, and for net/http to cancel the request's context after
// hitting the deadline.
const gracePeriod = 20 * time.Millisecond

// failReads makes all later reads from the client fail with the given error.
func (b *body) failReads(stale error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stale = stale
}

// interruptRead interrupts a read that is blocked on the client. Call it after failReads.
func (b *body) interruptRead() {
	b.mu.Lock()
	reading := b.reading
	b.mu.Unlock()
	if reading != nil {
		select {
		case <-reading:
		case <-time.After(gracePeriod):
		}
	}
	if !b.setDeadline() {
		return
	}
	// If a handler responds without reading the body, net/http reads the rest itself. It may then
	// have reached the end and started its background read. The only sign of that read is that the
	// deadline cancels the client's context.
	select {
	case <-b.client.Done():
		b.mu.Lock()
		defer b.mu.Unlock()
		b.mustClose = true
	case <-time.After(gracePeriod):
	}
}

// setDeadline sets a read deadline in the past, unless the body has ended. It reports whether the
// deadline was set while no read of b was in progress, in which case a read by net/http may hit it.
func (b *body) setDeadline() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended {
		return false
	}
	// A ResponseWriter that does not support deadlines is assumed to have no connection.
	b.deadlineSet = http.NewResponseController(b.writer).SetReadDeadline(time.Unix(1, 0)) == nil
	return b.deadlineSet && b.reading == nil
}

func (b *body) Read(p []byte) (n int, err error) {
	err = b.readFromClient(func() error {
		n, err = b.ReadCloser.Read(p)
		return err
	}, io.EOF)
	return n, err
}

// Close closes the body. It can block like Read, because net/http may first read the remaining
// bytes.
func (b *body) Close() error { return b.readFromClient(b.ReadCloser.Close, nil) }

// readFromClient calls read, which reads from the client, unless a newer token has arrived. The argument end
// is the error that read returns at the end of the body.
func (b *body) readFromClient(read func() error, end error) error {
	b.mu.Lock()
	if b.stale != nil && !b.ended {
		defer b.mu.Unlock()
		return b.stale
	}
	done := make(chan struct{})
	b.reading = done
	b.mu.Unlock()
	err := read()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reading = nil
	close(done)
	switch {
	case errors.Is(err, end):
		b.ended, b.mustClose = true, b.mustClose || b.deadlineSet && !b.ended
	case b.deadlineSet: // b.stale is not nil, because interruptRead follows failReads
		err = b.stale
	}
	return err
}

func (b *body) connMustClose() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mustClose
}
