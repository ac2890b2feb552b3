// Package browser contains what a node and the gateway both do for browsers: they serve the files of
// the web UI, and they refuse requests for host names that are not theirs.
package browser

import (
	"net/http"
	"path"
	"strings"

	"leasehold/web"
)

// FramePolicy is the Content-Security-Policy of a page. Another site could otherwise frame the web
// UI and trick its user into clicking. Browsers ignore this directive in the page's own meta tag.
const FramePolicy = "frame-ancestors 'none'"

// WantsHTML reports whether a request comes from a browser. Other clients do not list text/html in
// their Accept header.
func WantsHTML(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept"), "text/html")
}

// File returns a file of the web UI.
func File(name string) (text []byte, contentType string, err error) {
	text, err = web.Files.ReadFile(name)
	return text, contentTypes[path.Ext(name)], err
}

// contentTypes maps the file extensions of the web UI to content types. Package mime is not used,
// because its results depend on the operating system's configuration.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".mjs":  "text/javascript; charset=utf-8",
}
