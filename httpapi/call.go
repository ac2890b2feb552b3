package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"leasehold/cluster"
	"leasehold/keys"
	"leasehold/lease"
	"leasehold/strictjson"
	"leasehold/utf8text"
)

// maxBody bounds the body of a request, in bytes.
const maxBody = 64 << 10

// call is one request on its way to a handler: routed, with its query parsed
// and, unless it is a GET, its body read.
type call struct {
	r     *http.Request
	key   *keys.Key // nil if the node asks for none, or the call for none
	notes []any     // keys and values for the line that an admin call leaves in the log
	query map[string]string
	// body lies in buf, so handlers keep nothing of it when they return.
	body []byte
	buf  *bytes.Buffer

	// For metrics: its route, when it came, and how long a grant waited in the queue.
	name   string
	began  time.Time
	waited time.Duration
}

var errTooLarge = fmt.Errorf("%w: the limit is %d bytes", errBodyTooLarge, maxBody)

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// readBody reads the whole body within the deadline that ServeHTTP has set.
func (c *call) readBody(w http.ResponseWriter) error {
	if c.r.ContentLength > maxBody { // refused unread: the client need not send it
		w.Header().Set("Connection", "close")
		return errTooLarge
	}
	c.buf = buffers.Get().(*bytes.Buffer)
	c.buf.Reset()
	_, err := c.buf.ReadFrom(http.MaxBytesReader(w, c.r.Body, maxBody))
	if err == nil {
		// The deadline was for the body and must not cut the answer. net/http lifts it
		// too, but does not promise to. After an error it stays, for net/http may read
		// on, to the end of the body.
		_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
		if c.body, err = utf8text.Plain(c.buf.Bytes()); err != nil {
			return &lease.FieldError{Field: "body", Detail: err.Error()}
		}
		return nil
	}
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return errTooLarge
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("%w: it must arrive within %v", errBodyTimeout, bodyTimeout)
	}
	return &lease.FieldError{Field: "body", Detail: fmt.Sprintf("could not be read completely: %v", err)}
}

// checkConnected drops a request whose client has hung up. The network, or a pause of this
// node, may delay a request until long after its client has given up. An acquire would then
// make a grant that nobody holds until its TTL is over, a renew or a write to a register could
// bring back an old value, and a removal could hit the node that has taken the place of the old
// one. A release or revoke names a grant, and is as good late as never.
func (c *call) checkConnected() error {
	conn, hasConn := c.r.Context().Value(connKey{}).(*clientConn)
	if hasConn && (conn.disconnected() || c.r.Context().Err() != nil) {
		return errDisconnected
	}
	return nil
}

// checkNoBody refuses a body for a call that takes none.
func (c *call) checkNoBody() error {
	if len(c.body) > 0 {
		return &lease.FieldError{Field: "body", Detail: "must be empty for this endpoint"}
	}
	return nil
}

// freeBody returns the buffer of the body to its pool.
func (c *call) freeBody() {
	if c.buf != nil {
		buffers.Put(c.buf)
		c.buf, c.body = nil, nil
	}
}

// consistency returns that of a read, linearizable unless the query says otherwise.
func (c *call) consistency() (cluster.Consistency, error) {
	text, ok := c.query["consistency"]
	if !ok {
		return cluster.Linearizable, nil
	}
	switch as := cluster.Consistency(text); as {
	case cluster.Linearizable, cluster.Stale:
		return as, nil
	}
	return "", &lease.FieldError{
		Field:  "consistency",
		Detail: fmt.Sprintf("must be %s or %s, not %q", cluster.Linearizable, cluster.Stale, utf8text.Clip(text)),
	}
}

// integer returns a whole number in the query, or fallback if the query has none.
func (c *call) integer(name string, bounds strictjson.Bounds, fallback uint64) (uint64, error) {
	text, ok := c.query[name]
	if !ok {
		return fallback, nil
	}
	return parseInteger(name, text, bounds)
}

// parseInteger reads a whole number that stands in the query or in a header.
func parseInteger(name, text string, bounds strictjson.Bounds) (uint64, error) {
	n, ok := bounds.Parse(text)
	if !ok {
		return 0, &lease.FieldError{Field: name, Detail: fmt.Sprintf("must be %v, not %q", bounds, utf8text.Clip(text))}
	}
	return n, nil
}

// pageSize returns the limit of a list.
func (c *call) pageSize() (int, error) {
	n, err := c.integer("limit", strictjson.Bounds{What: "a whole number", Min: 1, Max: cluster.MaxPage}, 100)
	return int(n), err
}

// namePrefix returns the beginning of a name in the query, perhaps empty.
func (c *call) namePrefix(param string) (string, error) {
	text := c.query[param]
	if text == "" {
		return "", nil
	}
	err := lease.CheckPrefix(text)
	if err == nil {
		return text, nil
	}
	_, detail := fieldOf(err)
	return "", &lease.FieldError{Field: param, Detail: detail}
}
