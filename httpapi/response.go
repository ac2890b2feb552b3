package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"

	"leasehold/httpapi/internal/browser"
	"leasehold/lease"
)

// response is the successful result of a handler. Exactly one of body, text, stream and encode
// provides the content.
type response struct {
	body   any                   // a value that is sent as JSON
	text   string                // a body that is sent as it is
	stream func(*stream) error   // sends the events of a stream, and returns when the stream ends
	encode func(io.Writer) error // writes a body that is too large to keep in memory
	at     position              // the log position that the response reflects

	contentType string // Content-Type; optional for text and stream, and ignored for body
	retained    int    // number of bytes that encode keeps in memory until it returns

	// before, if set, is called once the request has been logged, and before the response is sent.
	before func()
	// after, if set, is called once the response has been flushed or the write has failed. The client
	// may have sent its next request by then, so the effect of a request must not depend on after.
	after func()
}

// position identifies the log entry that a response is based on: the entry of a write, or the last
// applied entry for a read. setHeader replaces a zero position with this node's last applied entry.
type position struct{ term, index uint64 }

func positionOf(e lease.Entry) position { return position{e.Term, e.Index} }

// writeResult sends what a handler has returned: a problem if err is not nil, and resp otherwise.
func (s *Server) writeResult(w http.ResponseWriter, c *call, resp response, err error) {
	if err != nil {
		s.writeProblem(w, c, err)
		return
	}
	s.writeResponse(w, c, resp)
}

// writeResponse sends a successful response and counts it in the metrics.
func (s *Server) writeResponse(w http.ResponseWriter, c *call, resp response) {
	switch {
	case resp.stream != nil:
		s.count(c, "ok", nil)
		s.writeStream(w, c, resp)
		return
	case resp.encode != nil:
		if err := s.writeEncoded(w, c, resp); err != nil {
			s.log.Debug("could not send a response", "client", c.r.RemoteAddr, "error", err)
			panic(http.ErrAbortHandler) // otherwise the client would think that the body is complete
		}
	case resp.body == nil:
		s.write(w, c, http.StatusOK, cmp.Or(resp.contentType, "text/plain; charset=utf-8"), []byte(resp.text), resp.at)
	case c.weight == bulk:
		s.write(w, c, http.StatusOK, "application/json", s.encodeInOneTurn(resp.body), resp.at)
	default:
		s.writeJSON(w, c, http.StatusOK, "application/json", resp.body, resp.at)
	}
	if resp.after != nil {
		_ = http.NewResponseController(w).Flush() // resp.after must run even if the flush fails
		resp.after()
	}
	s.count(c, "ok", nil)
}

// writeEncoded sends a body while it is being encoded.
func (s *Server) writeEncoded(w http.ResponseWriter, c *call, resp response) error {
	s.setHeader(w.Header(), c, resp.contentType, resp.at)
	w.WriteHeader(http.StatusOK)
	if c.r.Method == http.MethodHead {
		return nil
	}
	if conn, ok := c.r.Context().Value(connKey{}).(*clientConn); ok {
		conn.retained = resp.retained
		defer func() { conn.retained = 0 }()
	}
	return s.encodeInTurns(w, resp.encode)
}

func (s *Server) writeJSON(w http.ResponseWriter, c *call, status int, contentType string, body any, at position) {
	b := buffers.Get().(*bytes.Buffer)
	defer buffers.Put(b)
	b.Reset()
	encodeJSON(b, body)
	s.write(w, c, status, contentType, b.Bytes(), at)
}

// encodeJSON appends one line of JSON to b. It does not escape HTML characters such as &, so a
// script can cut a URL out of the output and use it.
func encodeJSON(b *bytes.Buffer, body any) {
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	if err := e.Encode(body); err != nil {
		panic(err) // the types of package wire can all be marshalled
	}
}

// write sends the whole response.
func (s *Server) write(w http.ResponseWriter, c *call, status int, contentType string, body []byte, at position) {
	s.setHeader(w.Header(), c, contentType, at)
	w.Header()["Content-Length"] = []string{strconv.Itoa(len(body))}
	w.WriteHeader(status)
	if _, err := w.Write(body); err != nil {
		s.log.Debug("could not write a response", "error", err)
	}
}

// setHeader sets the headers that all kinds of responses share. It runs immediately before they are
// sent. It assigns to the map directly, so the names must be in canonical form.
func (s *Server) setHeader(h http.Header, c *call, contentType string, at position) {
	s.updateMembers(h, c)
	if at == (position{}) {
		at = positionOf(s.backend.Applied())
	}
	h["Content-Type"] = []string{contentType}
	h["Cache-Control"] = []string{"no-store"} // the response is valid only at its log index
	if strings.HasPrefix(contentType, "text/html") {
		h["Content-Security-Policy"] = []string{browser.FramePolicy}
	}
	h["X-Leasehold-Node"] = s.nodeHeaderValue
	if ids := s.clusterIDs(); ids != nil {
		h[clusterHeader], h[lifeHeader] = ids.cluster, ids.life
	}
	h["X-Leasehold-Term"] = []string{strconv.FormatUint(at.term, 10)}
	h["X-Leasehold-Index"] = []string{strconv.FormatUint(at.index, 10)}
}
