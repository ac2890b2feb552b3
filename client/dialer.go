package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// dialTimeout bounds a connection attempt to one IP address. The attempt outlives its request, and
	// a later request can use the connection. A short timeout would make a busy fleet dial again and again.
	dialTimeout = 5 * time.Second
	// dialStagger is how long a connection attempt runs alone before the next address is tried too.
	dialStagger = 200 * time.Millisecond
)

// dialer makes the connections of an API that was given no HTTP client.
type dialer struct {
	resolver
	dialIP    func(ctx context.Context, network, address string) (net.Conn, error)
	tlsConfig *tls.Config
	// byName is the client for servers that are identified by their host alone.
	byName *http.Client

	clientsMu sync.Mutex // guards byIP
	// byIP has a client, and so a connection pool, for each server that withIP has made.
	byIP map[nameAndIP]*http.Client
}

type nameAndIP struct{ name, ip string }

// newDialer returns a dialer that updates the server list when the addresses of a name change.
func newDialer(tlsConfig *tls.Config, list *serverList) *dialer {
	d := &dialer{dialIP: new(net.Dialer).DialContext, tlsConfig: tlsConfig.Clone(), byIP: make(map[nameAndIP]*http.Client)}
	d.resolver = resolver{
		lookupHost: net.DefaultResolver.LookupHost,
		changed: func(name string, ips []string) {
			list.setIPs(name, ips)
			d.dropClients(name, ips)
		},
		ips: make(map[string][]string), pending: make(map[string]*lookup),
	}
	d.byName = d.newClient(d.resolve)
	return d
}

// newClient returns an HTTP client that keeps a connection open for each of many concurrent
// callers. It uses no proxy: the address of a node is also its identity, and a proxy would make up
// responses of its own.
func (d *dialer) newClient(ipsOf func(ctx context.Context, name string) ([]string, error)) *http.Client {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		name, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		ips, err := ipsOf(ctx, name)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		return d.dialFirst(ctx, network, ips, port)
	}
	return &http.Client{CheckRedirect: keepRedirect, Transport: &http.Transport{
		DialContext:         dial,
		TLSClientConfig:     d.tlsConfig.Clone(),
		TLSHandshakeTimeout: DefaultTimeout, // a late renewal still needs its connection
		MaxIdleConnsPerHost: 1024,
		// A server closes an idle connection after 2 minutes. Stay below that, so that no
		// request is sent into a closing connection.
		IdleConnTimeout:    90 * time.Second,
		DisableCompression: true,
	}}
}

// clientFor returns the client that connects to one IP address of a name.
func (d *dialer) clientFor(name, ip string) *http.Client {
	d.clientsMu.Lock()
	defer d.clientsMu.Unlock()
	key := nameAndIP{name, ip}
	if d.byIP[key] == nil {
		d.byIP[key] = d.newClient(func(context.Context, string) ([]string, error) {
			d.refresh(name) // the previous connection may have ended because the nodes have moved
			return []string{ip}, nil
		})
	}
	return d.byIP[key]
}

// dropClients forgets the clients for addresses that a name no longer has.
func (d *dialer) dropClients(name string, ips []string) {
	d.clientsMu.Lock()
	defer d.clientsMu.Unlock()
	for key, c := range d.byIP {
		if key.name == name && !slices.Contains(ips, key.ip) {
			delete(d.byIP, key)
			go c.CloseIdleConnections() // closing a TLS connection can block
		}
	}
}

// dialFirst returns the first connection that any of the addresses accepts. It tries the next
// address when an attempt has failed or has taken dialStagger.
func (d *dialer) dialFirst(ctx context.Context, network string, ips []string, port string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results, returned := make(chan result), make(chan struct{})
	defer close(returned)
	dial := func(ip string) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := d.dialIP(ctx, network, net.JoinHostPort(ip, port))
		select {
		case results <- result{conn, err}:
		case <-returned:
			if err == nil {
				_ = conn.Close()
			}
		}
	}
	var firstErr error
	for started, failed := 0, 0; failed < len(ips); {
		var next <-chan time.Time
		if started < len(ips) {
			go dial(ips[started])
			started++
			next = time.After(dialStagger)
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			firstErr = cmp.Or(firstErr, r.err)
			failed++
		case <-next:
		}
	}
	return nil, firstErr
}

// close closes idle connections and ends the lookups in progress.
func (d *dialer) close() {
	d.clientsMu.Lock()
	clients := slices.AppendSeq([]*http.Client{d.byName}, maps.Values(d.byIP))
	d.clientsMu.Unlock()
	for _, c := range clients {
		c.CloseIdleConnections()
	}
	d.cancelLookups()
}
