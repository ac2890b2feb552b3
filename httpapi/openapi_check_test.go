package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// recordedResponse is one response of a server.
type recordedResponse struct {
	method, path string // the request's method and escaped path
	status       int
	header       http.Header
	body         []byte
	fakeError    bool // a fake backend chose the error, so it may be impossible for this route
}

// find returns the operation that a request matches, and the methods of its path. Both are nil if
// the path is not described.
func (d *document) find(method, path string) (o *operation, methods []string) {
	if method == http.MethodHead {
		method = http.MethodGet
	}
	for _, known := range d.operations {
		start, _, open := strings.Cut(known.path, "{")
		if path != known.path && !(open && strings.HasPrefix(path, start)) {
			continue
		}
		methods = append(methods, known.method)
		if known.method == http.MethodGet {
			methods = append(methods, http.MethodHead)
		}
		if known.method == method {
			o = known
		}
	}
	slices.Sort(methods)
	return o, methods
}

// check returns a key that identifies the response, such as "POST /v1/acquire 409 held", and the
// ways in which the response differs from openapi.yaml.
func (d *document) check(a recordedResponse) (key string, mismatches []string) {
	o, methods := d.find(a.method, a.path)
	name, replies := a.method+" "+a.path, d.elsewhere
	kind := 0 // the status of the described reply to compare with
	switch {
	case a.status == 401, a.status == 421:
		kind = a.status
	case !isClean(a.path), a.code() == "tls_required":
		kind = 400
	case o == nil && a.status == 403 && a.method != "GET" && a.method != "HEAD":
		kind = 403
	case methods == nil:
		kind = 404
	case o == nil:
		kind = 405
	case a.status == 403 && o.replies[403] == nil: // a forbidden read
		kind = 403
	default:
		name, replies, kind = o.method+" "+o.path, o.replies, a.status
	}
	key = fmt.Sprint(name, " ", a.status)
	r, code := replies[kind], a.code()
	if code != "" {
		key += " " + code
	}
	if a.fakeError && a.status >= 300 && (r == nil || !slices.Contains(r.codes, code)) {
		return key, d.anyProblem.checkBody(a)
	}
	if r == nil || kind != a.status {
		return key, []string{fmt.Sprintf("status %d is not described", a.status)}
	}
	if kind == 405 && a.header.Get("Allow") != strings.Join(methods, ", ") {
		mismatches = append(mismatches, fmt.Sprintf("Allow is %q, but the described methods are %v", a.header.Get("Allow"), methods))
	}
	mismatches = append(mismatches, r.checkHeader(a.header)...)
	if a.method == http.MethodHead && len(a.body) == 0 {
		return key, mismatches
	}
	return key, append(mismatches, r.checkBody(a)...)
}

// code returns the code of a problem response, or "" for any other response.
func (a recordedResponse) code() string {
	var problem struct{ Code string }
	if a.status >= 300 {
		_ = json.Unmarshal(a.body, &problem) // the schema check rejects a body that is not a problem
	}
	return problem.Code
}

func (r *reply) checkHeader(h http.Header) (mismatches []string) {
	if got := h.Get("Content-Type"); got != r.media {
		mismatches = append(mismatches, fmt.Sprintf("the content type is %q, want %q", got, r.media))
	}
	for name, schema := range r.headers {
		var value any = h.Get(name)
		if n := json.Number(h.Get(name)); schema.Types == nil || slices.Contains(schema.Types.ToStrings(), "integer") {
			if _, err := strconv.ParseUint(n.String(), 10, 64); err == nil {
				value = n
			}
		}
		if h.Get(name) == "" && (name == clusterHeader || name == lifeHeader || name == membersHeader) {
			continue // these headers are optional
		}
		if h.Get(name) == "" {
			mismatches = append(mismatches, "the header "+name+" is described and missing")
		} else if err := schema.Validate(value); err != nil {
			mismatches = append(mismatches, fmt.Sprintf("the header %s: %v", name, err))
		}
	}
	for _, name := range []string{"Location", "Retry-After", "Allow"} {
		if r.headers[name] == nil && h.Get(name) != "" && r.headers["X-Leasehold-Node"] != nil {
			mismatches = append(mismatches, "the header "+name+" is present but not described")
		}
	}
	return mismatches
}

func (r *reply) checkBody(a recordedResponse) []string {
	if r.events != nil {
		return r.checkStream(a.body)
	}
	if r.schema == nil {
		return nil
	}
	body, err := jsonschema.UnmarshalJSON(bytes.NewReader(a.body))
	if err == nil {
		err = r.schema.Validate(body)
	}
	if err != nil {
		return []string{fmt.Sprintf("%v in %s", err, a.body)}
	}
	return nil
}

// checkStream checks the complete server-sent events of a stream, and ignores a trailing partial
// event.
func (r *reply) checkStream(stream []byte) (mismatches []string) {
	frames := strings.Split(string(stream), "\n\n")
	for _, frame := range frames[:len(frames)-1] {
		var got sent
		for line := range strings.SplitSeq(strings.ReplaceAll(frame, ":\r", ""), "\n") { // without comments
			switch name, value, _ := strings.Cut(line, ": "); name {
			case "id":
				got.id = value
			case "event":
				got.event = value
			case "data":
				got.data = value
			default:
				mismatches = append(mismatches, fmt.Sprintf("the line %q of the stream is not described", line))
			}
		}
		schema := r.events[got.event]
		if schema == nil {
			schema = r.events["default"]
		}
		data, err := jsonschema.UnmarshalJSON(strings.NewReader(got.data))
		if err == nil {
			err = schema.Validate(data)
		}
		object, _ := data.(map[string]any)
		if object["more"] == true { // the last ID of such an event is the previous index
			previous, _ := strconv.ParseUint(got.id, 10, 64)
			got.id = fmt.Sprint(previous + 1)
		}
		if err == nil && r.events[got.event] == nil && (fmt.Sprint(object["index"]) != got.id || object["kind"] != got.event) {
			err = fmt.Errorf("id %q and event %q do not match the data", got.id, got.event)
		}
		if err == nil && r.events[got.event] != nil && (fmt.Sprint(object["since"]) != got.id) == (got.event == heartbeatEvent) {
			err = fmt.Errorf("unexpected id %q", got.id)
		}
		if err != nil {
			mismatches = append(mismatches, fmt.Sprintf("event %s: %v in %s", got.event, err, got.data))
		}
	}
	return mismatches
}

// specChecker wraps a server in a test, and checks every response against openapi.yaml. An error of a
// fake backend only has to be a valid problem, because it may be impossible for the route.
// TestOpenAPI_EveryResponse uses real nodes to check which errors each route returns.
type specChecker struct {
	t      testing.TB
	server *Server
}

func (x specChecker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a := recordedResponse{method: r.Method, path: r.URL.EscapedPath()}
	switch b := x.server.backend.(type) {
	case *fakeBackend:
		a.fakeError = b.err != nil
	case *eventBackend:
		a.fakeError = b.err != nil
	}
	recorder := &recordingWriter{ResponseWriter: w}
	x.server.ServeHTTP(recorder, r) // panics if the handler aborts the response
	a.status, a.header, a.body = recorder.status, w.Header(), recorder.body.Bytes()
	key, mismatches := described(x.t).check(a)
	for _, mismatch := range mismatches {
		x.t.Errorf("openapi.yaml: %s: %s", key, mismatch)
	}
}

// recordingWriter records the status and body that are written.
type recordingWriter struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
}

func (w *recordingWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

func (w *recordingWriter) Write(p []byte) (int, error) {
	w.body.Write(p) // all of it, even if the client stops reading
	return w.ResponseWriter.Write(p)
}

func (w *recordingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
