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
	"leasehold/cluster/keys"
	"leasehold/httpapi/wire/decode"
	"leasehold/internal/strictjson"
	"leasehold/internal/utf8text"
	"leasehold/lease"
)

// maxBody is the maximum size of a request body, in bytes.
const maxBody = 64 << 10

// call is the input of a handler: a routed request with its parsed query and, unless the method is
// GET, its body.
type call struct {
	r     *http.Request
	key   *keys.Key // the client's API key; nil if the node or the route requires no key
	notes []any     // extra fields for the log line of logAdmin, as name-value pairs
	// routine makes logAdmin log at the debug level, for a request that changes nothing and is polled.
	routine bool
	weight  weight // see overload.go
	query   map[string]string
	// learnsMembers is true if the response may list the members, which needs a valid API key.
	learnsMembers bool
	// body points into buf, which is reused, so a handler must not keep body after it returns.
	body []byte
	buf  *bytes.Buffer

	// The metrics record the name of the route, when the request arrived, and how long an acquire
	// waited in the queue before it was granted.
	name   string
	began  time.Time
	waited time.Duration
}

var errTooLarge = fmt.Errorf("%w: the limit is %d bytes", errBodyTooLarge, maxBody)

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// readBody reads the whole body within the deadline that ServeHTTP has set.
func (c *call) readBody(w http.ResponseWriter) error {
	if c.r.ContentLength > maxBody { // refuse before reading, so that the client need not send the body
		w.Header().Set("Connection", "close")
		return errTooLarge
	}
	c.buf = buffers.Get().(*bytes.Buffer)
	c.buf.Reset()
	_, err := c.buf.ReadFrom(http.MaxBytesReader(w, c.r.Body, maxBody))
	if err == nil {
		// Clear the deadline, so that it cannot interrupt the response. net/http does the same, but
		// does not guarantee it. After an error the deadline stays in place, because net/http may
		// continue to read until the end of the body.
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

// checkConnected returns errDisconnected if the client has disconnected, so that the handler drops
// the request. The network, or a pause of this node, can delay a request until long after its
// client has given up. Executing the request then would do harm:
//
//   - An acquire would create a grant that nobody uses and that blocks the lease until it expires.
//   - A renewal or a register write could restore an old value.
//   - The removal of a member could remove a new node that has joined with the same ID.
//
// A release or a revoke needs no such check. It names a specific grant, so it is harmless when it
// arrives late.
func (c *call) checkConnected() error {
	conn, hasConn := c.r.Context().Value(connKey{}).(*clientConn)
	if hasConn && (conn.disconnected() || c.r.Context().Err() != nil) {
		return errDisconnected
	}
	return nil
}

// checkNoBody returns an error if the request has a body.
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

// consistency returns the consistency level of a read. The default is linearizable.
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

// integer returns the value of an integer query parameter, or fallback if the parameter is absent.
func (c *call) integer(name string, bounds strictjson.Bounds, fallback uint64) (uint64, error) {
	text, ok := c.query[name]
	if !ok {
		return fallback, nil
	}
	return decode.Integer(name, text, bounds)
}

// pageSize returns the limit parameter of a list request.
func (c *call) pageSize() (int, error) {
	n, err := c.integer("limit", strictjson.Bounds{What: "a whole number", Min: 1, Max: cluster.MaxPage}, 100)
	return int(n), err
}
