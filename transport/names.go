package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"
)

// Resolver is implemented by a [Network] that supports host names. The transport then resolves
// names in a separate step, so that a slow name server does not use up the time allowed for
// connecting.
type Resolver interface {
	// LookupHost returns the IP addresses of a host, like [net.Resolver.LookupHost].
	LookupHost(ctx context.Context, host string) ([]string, error)
}

const (
	// lookupTimeout is long enough to skip several unresponsive name servers, at 5 seconds each.
	lookupTimeout = 30 * time.Second
	// freshLookupWait is how long a dial waits for a fresh result before it uses the cached result.
	freshLookupWait = 100 * time.Millisecond
	// maxNames limits the size of the cache, because host names also come from other nodes.
	maxNames = 256
	// nextEndpointAfter is how long a dial waits for one IP address before it also tries the next.
	nextEndpointAfter = 100 * time.Millisecond
)

// names caches the latest DNS result for each host name.
//
// Every dial starts a lookup, or shares the lookup that is in progress. A lookup continues after
// its callers have given up, so only the first dials to a name depend on the speed of the name
// server. An outdated IP address is harmless, because the preamble names the member that a dial is
// meant for.
//
// A failed lookup is deliberately not reused, although an absent member then causes hundreds of
// queries per second. A node that returns with an empty or restored disk listens only briefly for
// its old cluster. If DNS is unreliable, every skipped lookup makes a second cluster more likely.
type names struct {
	mu     sync.Mutex // guards byHost and the fields of its values
	byHost map[string]*name
}

type name struct {
	ips []string
	err error
	// done is closed when the lookup in progress ends. It is nil if no lookup is in progress.
	done chan struct{}
}

// Resolve returns the endpoints (IP address and port) of an address. It gives up when ctx ends, or
// after 10 seconds. An address without a host name is returned unchanged as the only endpoint.
func (t *Transport) Resolve(ctx context.Context, address string) ([]string, error) {
	resolver, hasNames := t.cfg.Network.(Resolver)
	host, port, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); !hasNames || err != nil || host == "" || notIP == nil {
		return []string{address}, nil
	}
	entry, done, known := t.names.refresh(t.ctx, resolver, host)
	maxWait := handshakeTimeout
	if known {
		maxWait = freshLookupWait
	}
	select {
	case <-done:
	case <-time.After(maxWait):
	case <-ctx.Done():
	}
	t.names.mu.Lock()
	defer t.names.mu.Unlock()
	if len(entry.ips) == 0 && entry.err == nil {
		return nil, fmt.Errorf("the name server has not resolved %s yet", host)
	}
	var endpoints []string
	for _, ip := range entry.ips {
		endpoints = append(endpoints, net.JoinHostPort(ip, port))
	}
	return endpoints, entry.err
}

// refresh starts a lookup of host unless a lookup is already in progress. It reports whether the
// result of an earlier lookup is cached.
func (n *names) refresh(ctx context.Context, resolver Resolver, host string) (_ *name, done <-chan struct{}, known bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	entry := n.byHost[host]
	if entry == nil {
		if n.byHost == nil || len(n.byHost) >= maxNames {
			n.byHost = make(map[string]*name)
		}
		entry = new(name)
		n.byHost[host] = entry
	}
	if entry.done == nil {
		entry.done = make(chan struct{})
		go n.lookUp(ctx, resolver, host, entry)
	}
	return entry, entry.done, len(entry.ips) > 0 || entry.err != nil
}

func (n *names) lookUp(ctx context.Context, resolver Resolver, host string, entry *name) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, err := resolver.LookupHost(ctx, host)
	dnsErr, _ := errors.AsType[*net.DNSError](err)
	n.mu.Lock()
	defer n.mu.Unlock()
	// Keep the cached addresses if the name server fails, but not if it reports that the name no
	// longer exists.
	if err == nil || len(entry.ips) == 0 || dnsErr != nil && dnsErr.IsNotFound {
		entry.ips, entry.err = ips, err
	}
	close(entry.done)
	entry.done = nil
}

// dialAny returns the first connection that succeeds, or else the error of the first endpoint. It
// dials the next endpoint as soon as an attempt fails or is slow (as in RFC 8305).
func dialAny(ctx context.Context, network Network, endpoints []string) (net.Conn, error) {
	if len(endpoints) == 1 {
		return network.Dial(ctx, endpoints[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conns, errs := make([]net.Conn, len(endpoints)), make([]error, len(endpoints))
	var attempts sync.WaitGroup
	for i := 0; i < len(endpoints) && (i == 0 || ctx.Err() == nil); i++ {
		ended := make(chan struct{})
		attempts.Go(func() {
			defer close(ended)
			if conns[i], errs[i] = network.Dial(ctx, endpoints[i]); errs[i] == nil {
				cancel()
			}
		})
		select {
		case <-ended:
		case <-ctx.Done():
		case <-time.After(nextEndpointAfter):
		}
	}
	attempts.Wait()
	var first net.Conn
	for i, c := range conns {
		switch {
		case c == nil || errs[i] != nil:
		case first == nil:
			first = c
		default:
			c.Close()
		}
	}
	if first == nil {
		return nil, errs[0]
	}
	return first, nil
}
