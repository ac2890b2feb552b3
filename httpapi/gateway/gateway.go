// Package gateway gives a whole cluster one address. A gateway serves the web UI, passes /nodes/ID/…
// to that member, and brings every other request to the leader. It stores nothing, and has no API key
// of its own.
//
// access.go checks a request, gateway.go routes it, and forward.go sends it and decides whether to repeat it.
// directory.go finds the members and their leader with the probes of node.go, and pending.go ends
// the requests that a frozen leader holds. client.go ends those whose clients have disconnected.
package gateway

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/httpapi/internal/browser"
	"leasehold/httpapi/internal/disconnect"
	"leasehold/httpapi/wire"
)

// These limits are the same as a node's.
const (
	headerTimeout  = 10 * time.Second
	bodyTimeout    = 30 * time.Second
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 64 << 10
	maxBody        = 64 << 10
)

// gatewayHeader marks every response, so that clients know that they can reach the members only
// through /nodes/ID.
const gatewayHeader = "X-Leasehold-Gateway"

// labPaths are the beginnings of the paths that inject faults and control processes.
var labPaths = []string{"/v1/faults", "/v1/control", "/v1/timeout", "/v1/compact"}

// Config is the configuration of a gateway.
type Config struct {
	// Servers holds the host:port of at least one node.
	Servers []string
	// TLS verifies the certificates of the nodes. It is nil if the nodes do not use TLS.
	TLS *tls.Config
	// KeyRefusal, if set, says why API keys must not be sent to the nodes.
	KeyRefusal error
	// Dial connects to a node. It must give up after a few seconds.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// BindHost is the host of the address on which the gateway listens, as the operator has written it.
	BindHost string
	// HostName, if set, is the name of the machine or the proxy that publishes the gateway.
	HostName string
	// Insecure lets the gateway publish nodes that have no API keys.
	Insecure bool
	// Lab makes the gateway pass the lab routes to the nodes.
	Lab    bool
	Logger hclog.Logger
}

type gateway struct {
	cfg     Config
	nodes   *directory
	origins http.CrossOriginProtection
}

// Serve runs a gateway on l until ctx ends. The requests in flight then get a second to finish.
func Serve(ctx context.Context, l net.Listener, cfg Config) error {
	g := &gateway{cfg: cfg, nodes: newDirectory(cfg)}
	defer g.nodes.close()
	if cfg.KeyRefusal != nil {
		cfg.Logger.Warn("every request with an API key will be refused", "cause", cfg.KeyRefusal)
	}
	server := &http.Server{
		Handler:           g,
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, detectorKey{}, disconnect.Detector(c))
		},
	}
	defer server.Close()
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
		grace, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = server.Shutdown(grace) // waiters and streams do not finish by themselves
		return nil
	}
}

// ServeHTTP handles one request. It does not use a ServeMux, which would normalize lease names.
func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(gatewayHeader, "true")
	body, err := readBody(w, r)
	if err == nil {
		err = g.checkOrigin(r)
	}
	if err == nil {
		err = g.checkKey(r)
	}
	if err == nil {
		err = g.route(w, r, body)
	}
	if err != nil {
		g.writeError(w, r, err)
	}
}

// readBody reads the whole body, because the gateway may have to send it to a second node.
func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	if r.ContentLength == 0 {
		return nil, nil
	}
	conn := http.NewResponseController(w)
	_ = conn.SetReadDeadline(time.Now().Add(bodyTimeout)) // fails only for a closed connection
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	switch {
	case tooLarge:
		return nil, refusef(http.StatusRequestEntityTooLarge, "body_too_large", "the body is too large: the limit is %d bytes", maxBody)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, refusef(http.StatusRequestTimeout, "request_timeout", "the body must arrive within %v", bodyTimeout)
	case err != nil:
		return nil, refusef(http.StatusBadRequest, "invalid_argument", "body could not be read completely: %v", err)
	}
	_ = conn.SetReadDeadline(time.Time{}) // a waiter sends nothing for minutes
	return body, nil
}

func (g *gateway) route(w http.ResponseWriter, r *http.Request, body []byte) error {
	path := r.URL.EscapedPath()
	switch {
	case !strings.HasPrefix(path, "/"):
		return refusef(http.StatusBadRequest, "invalid_argument", "path must begin with a slash")
	case isRead(r) && path == "/" && browser.WantsHTML(r):
		return g.writeFile(w, "index.html")
	case isRead(r) && strings.HasPrefix(path, "/web/"):
		return g.writeFile(w, strings.TrimPrefix(r.URL.Path, "/web/"))
	case isRead(r) && path == "/livez":
		if g.nodes.cluster().isUnknown() {
			g.nodes.choose(r) // some clients send nothing else until this response names the cluster
		}
		g.writeJSON(w, http.StatusOK, "application/json", wire.Live{Live: true})
		return nil
	}
	published := g.publishedAs(r)
	send := sender(g.sendToLeader)
	if rest, found := strings.CutPrefix(path, "/nodes/"); found {
		id, nodePath, _ := strings.Cut(rest, "/")
		id, _ = url.PathUnescape(id) // EscapedPath returns valid escapes
		send = func(r *http.Request) (*http.Response, error) { return g.sendToMember(r, id) }
		path = "/" + nodePath
	}
	target := &url.URL{RawPath: path, RawQuery: r.URL.RawQuery}
	target.Path, _ = url.PathUnescape(path)
	isLab := slices.ContainsFunc(labPaths, func(lab string) bool { return strings.HasPrefix(target.Path, lab) })
	if isLab && !g.cfg.Lab {
		return refusef(http.StatusForbidden, "forbidden", "other machines may reach this gateway, so it refuses the lab routes; to allow them, start it with --allow-lab")
	}
	ctx, stop, err := whileConnected(r, target.Path, body)
	if err != nil {
		return err
	}
	defer stop()
	proxy := &httputil.ReverseProxy{
		Rewrite:      func(p *httputil.ProxyRequest) { rewrite(p, target, body, published) },
		Transport:    send,
		ErrorHandler: g.writeError,
		ErrorLog:     g.cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	proxy.ServeHTTP(w, r.WithContext(ctx))
	return nil
}

// rewrite turns a client's request into the request for a node.
func rewrite(p *httputil.ProxyRequest, target *url.URL, body []byte, published string) {
	r := p.Out
	r.URL = target // with the original query; ReverseProxy would drop a malformed parameter silently
	setBody(r, body)
	if published != "" {
		r.Header.Set(browser.PublishedHeader, published)
	}
	// The node's example command must name the address that the client has used.
	r.Header.Set("X-Forwarded-Host", cmp.Or(p.In.Header.Get("X-Forwarded-Host"), p.In.Host))
	r.Header.Set("X-Forwarded-Proto", cmp.Or(p.In.Header.Get("X-Forwarded-Proto"), "http"))
	// checkOrigin has checked these headers, and a node would refuse the gateway's origin.
	r.Header.Del("Origin")
	r.Header.Del("Sec-Fetch-Site")
	// Browsers send the cookies of other applications on the same host.
	r.Header.Del("Cookie")
	// With these headers, net/http would repeat a write whose response was lost.
	r.Header.Del("Idempotency-Key")
	r.Header.Del("X-Idempotency-Key")
	// The body has already arrived.
	r.Header.Del("Expect")
}

// setBody gives r a body that every attempt can read again.
func setBody(r *http.Request, body []byte) {
	r.ContentLength, r.TransferEncoding = int64(len(body)), nil
	r.GetBody = func() (io.ReadCloser, error) {
		if len(body) == 0 {
			return http.NoBody, nil
		}
		return io.NopCloser(bytes.NewReader(body)), nil
	}
}

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }
