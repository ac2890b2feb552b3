package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"leasehold/httpapi/wire"
)

// request is one call in a form that can be sent any number of times.
type request struct {
	method string
	path   string // escaped, with its query
	body   []byte // nil for a read
	// call is its name in a batch. Empty: it must be sent alone.
	batchKey string
	// got504 is set once a server has responded to an attempt with 504 (outcome unknown).
	got504 bool
	// requestID of an acquire, for the errors.
	requestID string
	// notIdempotent: it must not be sent again after a try whose outcome is unknown.
	notIdempotent bool
	// wait is how long the server may wait before it answers. The first try sets waitUntil,
	// and waitBody returns the body for what is left. A request without waitBody does not join
	// the queue, and its wait only extends the time for retries.
	wait      time.Duration
	waitUntil time.Time
	waitBody  func(left time.Duration) []byte
	// queueing is set together with waitBody.
	waitState *waitState
	// deadline of all tries together.
	deadline time.Time
	// leaderOnly: no other node answers this call, so who answers it leads.
	leaderOnly bool
	// unrenewedSince refuses a renewal of a grant that was renewed after this index. 0: none.
	unrenewedSince uint64
	// isRenewal: a lease is lost if this is not answered soon.
	isRenewal bool
	// endsGrant: a retry may find the grant ended by an earlier try.
	endsGrant bool
	// persistence says whether the call retries, or leaves that to its caller.
	retryMode retryMode
	// fits reports whether this is an answer to the request, and decodes it. Nil: any is.
	matches func(*response) bool
	// anyCluster: the answer of a server counts, whichever cluster it belongs to.
	anyCluster bool
	// cluster, if set, is the only cluster that may apply the request, even if the client moves.
	cluster string
	// named is set if the caller has chosen the server, and so its scheme.
	serverChosen bool
	// stream, if set, describes a successful response that is returned unread.
	stream *streamOptions
}

// fits returns the check of an answer of one type.
func matchJSON[T any](check func(T) bool) func(*response) bool {
	return func(a *response) bool {
		if value, decoded := a.value.(T); decoded {
			return check(value)
		}
		var value T
		if json.Unmarshal(a.body, &value) != nil {
			return false
		}
		a.value = value
		return check(value)
	}
}

// writes reports whether the request may change something.
func (r request) writes() bool { return r.body != nil }

// left is how much of the wait is left.
func (r request) waitLeft() time.Duration {
	if r.waitBody == nil {
		return 0
	}
	return max(time.Until(r.waitUntil), 0)
}

// httpRequest returns the request for a URL. An empty key is not sent.
func (r request) httpRequest(ctx context.Context, url, key string) (*http.Request, error) {
	body := r.body
	if r.waitBody != nil {
		body = r.waitBody(r.waitLeft())
	}
	req, err := http.NewRequestWithContext(ctx, r.method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if r.writes() {
		req.Header.Set("Content-Type", "application/json")
	}
	if r.stream != nil {
		req.Header.Set("Accept", r.stream.contentType)
	}
	if r.unrenewedSince != 0 {
		req.Header.Set(unrenewedHeader, strconv.FormatUint(r.unrenewedSince, 10))
	}
	if r.cluster != "" {
		req.Header.Set(clusterHeader, r.cluster)
	}
	if key != "" {
		req.Header.Set(wire.KeyHeader, key)
	}
	return req, nil
}

// A renewal may change the TTL and the value of a grant. Its tries can be held up in the
// network, and one that arrives late must not undo what was changed since:
//
//	"old", try 1 ──────────── held up ───────────────────────▶ refused
//	"old", try 2 ──▶ applied at 12
//	                   "new", unrenewed since 12 ──▶ applied at 17
//
// So each names the latest index at which this client knows the grant to have been
// renewed, and a server refuses it if there was a later one. That may also be one of the
// renewer's, which go on meanwhile; then the change is made again. Servers of a version
// that does not know the header take them as they come.
const unrenewedHeader = "X-Leasehold-Unrenewed-Since"

// namePath returns the escaped path of a lease or register. The slashes of its name
// stay.
func namePath(prefix, name string) string { return (&url.URL{Path: prefix + name}).EscapedPath() }

func get(path string, query url.Values) request {
	if len(query) > 0 {
		// Encode writes a space as "+", which a server refuses, since some programs mean a plus.
		path += "?" + strings.ReplaceAll(query.Encode(), "+", "%20")
	}
	return request{method: http.MethodGet, path: path}
}

// post returns the request of a write, which only a leader answers. The texts are
// the strings in its body.
func post(path string, body any, texts ...string) (request, error) {
	for _, text := range texts {
		// The JSON encoder would put other characters in their place, in silence,
		// and so speak of another holder or name.
		if !utf8.ValidString(text) {
			return request{}, fmt.Errorf("%q is not valid UTF-8", text)
		}
	}
	b, err := json.Marshal(body)
	if err != nil {
		return request{}, fmt.Errorf("encode the body of %s: %w", path, err)
	}
	return request{method: http.MethodPost, path: path, body: b, leaderOnly: true}, nil
}
