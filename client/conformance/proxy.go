package conformance

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"time"
)

// proxy stands for one node in a network, or for a load balancer. Only the trial's goroutine opens and
// closes it.
type proxy struct {
	network  *network
	choose   func() *node // returns the node for a new connection
	address  string
	listener net.Listener
	server   *http.Server
}

// These are the context keys for the time at which a connection was accepted, and for its node.
type (
	dialedKey struct{}
	nodeKey   struct{}
)

func (p *proxy) serve() {
	p.server = &http.Server{Handler: p, ErrorLog: log.New(io.Discard, "", 0)}
	p.server.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		p.network.dials.Add(1)
		ctx = context.WithValue(ctx, nodeKey{}, p.choose())
		return context.WithValue(ctx, dialedKey{}, time.Now())
	}
	go p.server.Serve(p.listener) // ends with close
}

// close closes the port and all connections, which also ends their requests at the node.
func (p *proxy) close() {
	if p.server != nil {
		p.server.Close()
	}
	p.listener.Close()
}

// refuses reports whether the port refuses connections.
func (p *proxy) refuses() bool {
	conn, err := net.DialTimeout("tcp", p.address, time.Second)
	if err == nil {
		conn.Close()
	}
	return err != nil
}

func (p *proxy) reopen() error {
	l, err := net.Listen("tcp", p.address)
	if err != nil {
		return err
	}
	p.listener = l
	p.serve()
	return nil
}

// maxBody is more than a node accepts, so the node still reports a body that is too large.
const maxBody = 128 << 10

func (p *proxy) ServeHTTP(w http.ResponseWriter, in *http.Request) {
	body, err := io.ReadAll(io.LimitReader(in.Body, maxBody))
	if err != nil {
		return
	}
	r := &request{at: time.Now(), method: in.Method, uri: in.RequestURI, header: in.Header.Clone(), body: body}
	r.dialed = in.Context().Value(dialedKey{}).(time.Time)
	r.node = in.Context().Value(nodeKey{}).(*node)
	r.parse(in.URL.Path)
	defer p.network.finish(r, false)
	// The story omits probes and other reads, which would hide the requests that matter.
	notef := func(string, ...any) {}
	if r.op != "" {
		subject := r.String()
		notef = func(format string, args ...any) {
			p.network.story.Notef("http", "%s: "+format, append([]any{subject}, args...)...)
		}
	}
	ctx := in.Context()
	if _, passes := p.applyRule(ctx, w, r, 0, notef); !passes {
		return
	}
	if r.wait > 0 {
		notef("sent")
	}
	res, err := p.network.forward(ctx, r)
	if err != nil {
		notef("the connection is closed without a response")
		disconnect(w)
		return
	}
	defer res.Body.Close()
	f, passes := p.applyRule(ctx, w, r, res.StatusCode, notef)
	if !passes {
		return
	}
	notef("%s", res.Status)
	p.network.finish(r, true)
	if !p.relay(w, res, f.cutEntry) {
		notef("the connection is closed")
		disconnect(w)
	}
}

// applyRule carries out the fate of a request (if status is 0) or of its response. If it does not
// pass, the exchange has ended.
func (p *proxy) applyRule(ctx context.Context, w http.ResponseWriter, r *request, status int, notef func(string, ...any)) (_ fate, passes bool) {
	f, healed := p.network.decide(r, status)
	what := "the request"
	if status != 0 {
		what = "the node responds \"" + http.StatusText(status) + "\", but the response"
	}
	if f.delay > 0 {
		notef("%s is delayed by %v", what, f.delay)
		select {
		case <-time.After(f.delay):
		case <-ctx.Done():
			notef("the client has closed the connection")
			return f, false
		}
	}
	if f.gate != nil {
		notef("%s is withheld", what)
		select {
		case <-f.gate:
		case <-ctx.Done():
			notef("the client has closed the connection")
			return f, false
		}
	}
	switch {
	case f.swallow:
		notef("%s is lost", what)
		select {
		case <-healed:
		case <-ctx.Done():
		}
		disconnect(w)
	case f.drop:
		notef("%s is lost and the connection is closed", what)
		disconnect(w)
	case f.status != 0:
		notef("another server responds %d %s", f.status, f.body)
		w.Header().Set("Content-Type", "application/json")
		if f.location != "" {
			w.Header().Set("Location", f.location)
		}
		if f.overloaded {
			w.Header().Set("X-Leasehold-Cluster", r.header.Get("X-Leasehold-Cluster"))
			w.Header().Set("Retry-After", "1")
		}
		w.WriteHeader(f.status)
		_, _ = io.WriteString(w, f.body) // the client may be gone
	default:
		return f, true
	}
	return f, false
}

// forward sends a request to its node. It is also used to deliver a late copy of a request.
func (n *network) forward(ctx context.Context, r *request) (*http.Response, error) {
	out, err := http.NewRequestWithContext(ctx, r.method, "http://"+r.node.Address+r.uri, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	out.Header = r.header.Clone()
	out.Header.Del("Accept-Encoding") // the proxy must be able to read the response
	out.Header.Del("Connection")
	if list := out.Header.Get("X-Leasehold-Servers"); list != "" {
		for _, p := range n.proxies { // a leader knows only the addresses of the nodes
			list = strings.ReplaceAll(list, p.address, p.choose().Address)
		}
		out.Header.Set("X-Leasehold-Servers", list)
	}
	return n.upstream.RoundTrip(out)
}

// relay copies a response to the client line by line, and reports whether the copy is complete. The
// addresses of nodes and proxies have the same length, so Content-Length stays correct.
func (p *proxy) relay(w http.ResponseWriter, res *http.Response, cutEntry bool) bool {
	for name, values := range res.Header {
		for _, value := range values {
			w.Header().Add(name, p.network.rewrite.Replace(value))
		}
	}
	w.WriteHeader(res.StatusCode)
	isStream := strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream")
	lines, inEntry := bufio.NewReader(res.Body), false
	for {
		line, err := lines.ReadString('\n')
		if _, writeErr := p.network.rewrite.WriteString(w, line); writeErr != nil || err != nil {
			return writeErr == nil && err == io.EOF
		}
		inEntry = inEntry || strings.Contains(line, `"more":true`)
		if isStream && line == "\n" { // the end of an event
			if http.NewResponseController(w).Flush() != nil || cutEntry && inEntry {
				return false
			}
		}
	}
}

// disconnect closes the client's connection without completing the response.
func disconnect(w http.ResponseWriter) {
	if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
		conn.Close()
	}
}
