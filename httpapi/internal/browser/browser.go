// Package browser contains what a node and the gateway both do for browsers: they serve the files of
// the web UI, and they refuse requests for host names that are not theirs.
package browser

import (
	"net"
	"net/http"
	"net/url"
	"path"
	"slices"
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

// ForeignHost returns the host name to which a web page has sent a request, unless that name is an
// IP address, localhost or one of the server's own names. It returns "" for any other request.
//
// A server refuses such a request to protect itself against DNS rebinding. The owner of evil.example
// can point that name at 127.0.0.1, and the browser then treats the site's pages and the server as
// the same origin.
//
// The scripts of the web UI are exempt, because they are public. Over plain HTTP, a browser marks the
// request for a script but not the request for its page, which would stay blank without an explanation.
func ForeignHost(r *http.Request, ownNames func() []string) string {
	if r.Header.Get("Sec-Fetch-Site") == "" && r.Header.Get("Origin") == "" {
		return ""
	}
	isScript := strings.HasPrefix(r.URL.EscapedPath(), "/web/") && path.Ext(r.URL.Path) == ".mjs"
	if isScript && r.Method == http.MethodGet {
		return ""
	}
	return otherHost(r, ownNames)
}

// PublishedHeader marks a request that a gateway has received under a published name, which is the header's
// value. A node without API keys refuses such a request.
const PublishedHeader = "X-Leasehold-Published"

// privateDomains cannot be registered, so nobody on the Internet can make their names lead to a server.
var privateDomains = []string{".home.arpa", ".internal", ".local", ".localdomain", ".localhost", ".test"}

// PublicHost returns the host name of a request if public DNS can have that name, and it is not one of the
// server's own names. It returns "" for any other request.
//
// Such a request comes through a proxy that publishes the server, or from a page that uses DNS rebinding.
// Unlike [ForeignHost], PublicHost covers programs too, because a browser does not mark its plain reads.
func PublicHost(r *http.Request, ownNames func() []string) string {
	host := otherHost(r, ownNames)
	name := strings.ToLower(strings.TrimSuffix(host, "."))
	isInDomain := func(domain string) bool { return strings.HasSuffix(name, domain) }
	if !strings.Contains(name, ".") || slices.ContainsFunc(privateDomains, isInDomain) {
		return ""
	}
	return host
}

// otherHost returns the host of a request, unless it is an IP address, localhost or one of ownNames.
func otherHost(r *http.Request, ownNames func() []string) string {
	host := (&url.URL{Host: r.Host}).Hostname()
	isHost := func(name string) bool { return strings.EqualFold(name, host) }
	if net.ParseIP(host) != nil || isHost("localhost") {
		return ""
	}
	if slices.ContainsFunc(ownNames(), isHost) {
		return ""
	}
	return host
}
