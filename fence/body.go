package fence

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

// body is the body of a fenced request. Reading it fails as soon as a newer token has come:
// the client may have been paused in the middle of sending.
//
// A read that waits for the client is ended by a deadline of its connection. That is right
// until the end of the body has been read. From then on the server itself reads, to notice
// when the client disconnects. It would take the deadline for that, and cancel the contexts
// of this request and of all that come later on the same connection.
type body struct {
	io.ReadCloser
	writer http.ResponseWriter
	client context.Context // ends when the server takes the client for gone

	mu          sync.Mutex    // guards what follows
	reading     chan struct{} // closed when the read under way is over; nil if there is none
	ended       bool          // nothing more is read from the client
	stale       error         // why reading fails
	deadlineSet bool          // the deadline is set
	mustClose   bool          // the server may have met it, so the connection must not be used again
}

// grace is how long a read may take that need not wait for the client, and how long the
// server has to say that it has met the deadline. It does both at once.
const grace = 20 * time.Millisecond

// failReads makes every read fail that begins from now on.
func (b *body) failReads(stale error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stale = stale
}

// interruptRead ends a read that waits for the client, after overtake.
func (b *body) interruptRead() {
	b.mu.Lock()
	reading := b.reading
	b.mu.Unlock()
	if reading != nil {
		select {
		case <-reading:
		case <-time.After(grace):
		}
	}
	if !b.setDeadline() {
		return
	}
	// The server reads the rest by itself when a handler answers without reading. Then it
	// may have come to the end, and only this shows it.
	select {
	case <-b.client.Done():
		b.mu.Lock()
		defer b.mu.Unlock()
		b.mustClose = true
	case <-time.After(grace):
	}
}

// setDeadline reports whether the server might meet the deadline while we do not read.
func (b *body) setDeadline() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended {
		return false
	}
	b.deadlineSet = http.NewResponseController(b.writer).SetReadDeadline(time.Unix(1, 0)) == nil // writers that know none have no connection
	return b.deadlineSet && b.reading == nil
}

func (b *body) Read(p []byte) (n int, err error) {
	err = b.use(func() error {
		n, err = b.ReadCloser.Read(p)
		return err
	}, io.EOF)
	return n, err
}

// Close reads what is left, as far as the server wants to have it read.
func (b *body) Close() error { return b.use(b.ReadCloser.Close, nil) }

// use runs something that reads from the client, unless the request was overtaken. The error
// that it has at the end of the body is end.
func (b *body) use(read func() error, end error) error {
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
	case b.deadlineSet:
		err = b.stale
	}
	return err
}

func (b *body) connMustClose() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mustClose
}
