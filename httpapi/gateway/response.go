package gateway

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"leasehold/httpapi/internal/browser"
	"leasehold/httpapi/wire"
	"leasehold/internal/utf8text"
)

// This file has the responses that come from the gateway itself.

// notSentHeader marks a 502 for a request that no node has executed. The web UI reads it.
const notSentHeader = "X-Leasehold-Not-Sent"

// refusal is an error that the gateway reports in the same form as a node does.
type refusal struct{ wire.Problem }

func (e *refusal) Error() string { return e.Detail }

func refusef(status int, code, format string, args ...any) *refusal {
	return &refusal{wire.Problem{
		Type: "about:blank", Title: http.StatusText(status), Status: status, Code: code, Detail: fmt.Sprintf(format, args...),
	}}
}

// writeError sends an error response. Any error other than a refusal gets a 502 without a code, which
// means an unknown outcome. A node's 504 would be wrong, because it promises that a lookup is final.
// Closing the connection would make browsers and some proxies repeat a write.
func (g *gateway) writeError(w http.ResponseWriter, _ *http.Request, err error) {
	if errors.Is(err, errNotSent) {
		w.Header().Set(notSentHeader, "true")
	}
	e, refused := errors.AsType[*refusal](err)
	if !refused {
		g.write(w, http.StatusBadGateway, "text/plain; charset=utf-8", []byte(err.Error()+"\n"))
		return
	}
	if e.Status == http.StatusServiceUnavailable {
		e.RetryAfterMillis = new(time.Second.Milliseconds())
		w.Header().Set("Retry-After", "1")
	}
	g.writeJSON(w, e.Status, "application/problem+json", e.Problem)
}

func (g *gateway) writeFile(w http.ResponseWriter, name string) error {
	text, contentType, err := browser.File(name)
	if err != nil {
		return refusef(http.StatusNotFound, "not_found", "the web UI has no file %s", utf8text.Clip("/web/"+name))
	}
	w.Header().Set("Content-Security-Policy", browser.FramePolicy)
	g.write(w, http.StatusOK, contentType, text)
	return nil
}

func (g *gateway) writeJSON(w http.ResponseWriter, status int, contentType string, body any) {
	text, _ := json.Marshal(body) // the types of package wire can all be marshalled
	g.write(w, status, contentType, append(text, '\n'))
}

func (g *gateway) write(w http.ResponseWriter, status int, contentType string, body []byte) {
	h := w.Header()
	h.Set("Content-Type", contentType)
	h.Set("Cache-Control", "no-store")
	// Clients distrust a response that does not name their cluster, even for a health check.
	if o := g.nodes.cluster(); !o.isUnknown() {
		h.Set(clusterHeader, o.cluster)
		h.Set(lifeHeader, o.life)
	}
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the client has disconnected
}
