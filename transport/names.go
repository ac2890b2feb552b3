package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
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
	// lookupPause is how long a result is used without another lookup. Dials to an absent member are
	// far more frequent, and each failed lookup costs two queries for every search domain.
	lookupPause = time.Second
	// maxNames limits the size of the cache, because host names also come from other nodes.
	maxNames = 256
	// nextEndpointAfter is how long a dial waits for one IP address before it also tries the next.
	nextEndpointAfter = 100 * time.Millisecond
)

// names caches the latest DNS result for each host name.
//
// A name is in one of three states:
//
//	state         a dial                           next state
//	due           starts a lookup and waits        in progress
//	in progress   waits for the same lookup        paused, when the lookup ends
//	paused        uses the result immediately      due, after lookupPause or [names.noteSender]
//
// A lookup continues after its callers have given up, so only the first dials to a name depend on
// the speed of the name server. An outdated IP address is harmless, because the preamble names the
// member that a dial is meant for.
type names struct {
	mu     sync.Mutex // guards byHost and the fields of its values
	byHost map[string]*name
}

type name struct {
	ips []string
	err error
	// done is closed when the latest lookup ends.
	done       chan struct{}
	inProgress bool
	nextLookup time.Time // the end of the pause
	// current is canceled, and replaced, when a lookup drops one of ips.
	current context.Context
	outdate context.CancelFunc
}

// Resolve returns the endpoints (IP address and port) of an address. It gives up when ctx ends, or
// after 10 seconds. An address without a host name is returned unchanged as the only endpoint.
func (t *Transport) Resolve(ctx context.Context, address string) ([]string, error) {
	endpoints, _, err := t.resolve(ctx, address)
	return endpoints, err
}

// resolve is like Resolve. It also returns a context that ends when the endpoints are outdated.
func (t *Transport) resolve(ctx context.Context, address string) (_ []string, current context.Context, _ error) {
	resolver, hasNames := t.cfg.Network.(Resolver)
	host, port, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); !hasNames || err != nil || host == "" || notIP == nil {
		return []string{address}, context.Background(), nil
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
		return nil, nil, fmt.Errorf("the name server has not resolved %s yet", host)
	}
	var endpoints []string
	for _, ip := range entry.ips {
		endpoints = append(endpoints, net.JoinHostPort(ip, port))
	}
	return endpoints, entry.current, entry.err
}

// refresh starts a lookup of host if one is due. It reports whether the result of an earlier lookup
// is cached.
func (n *names) refresh(ctx context.Context, resolver Resolver, host string) (_ *name, done <-chan struct{}, known bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	entry := n.byHost[host]
	if entry == nil {
		if n.byHost == nil || len(n.byHost) >= maxNames {
			n.byHost = make(map[string]*name)
		}
		entry = new(name)
		entry.current, entry.outdate = context.WithCancel(context.Background())
		n.byHost[host] = entry
	}
	if !entry.inProgress && !time.Now().Before(entry.nextLookup) {
		entry.inProgress, entry.done = true, make(chan struct{})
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
		if slices.ContainsFunc(entry.ips, func(ip string) bool { return !slices.Contains(ips, ip) }) {
			entry.outdate()
			entry.current, entry.outdate = context.WithCancel(context.Background())
		}
		entry.ips, entry.err = ips, err
	}
	close(entry.done)
	entry.inProgress, entry.nextLookup = false, time.Now().Add(lookupPause)
}

// noteSender ends the pause of a node's host name if that node has connected from an IP address that
// the cached result lacks. A node connects to its peers when it starts, so the pause does not delay
// a member that returns with a new IP address. If a lookup is in progress and misses the new address,
// the node's next connection or the end of the pause corrects that.
func (n *names) noteSender(address string, remote net.Addr) {
	host, _, _ := net.SplitHostPort(address)
	ip, _, _ := net.SplitHostPort(remote.String())
	n.mu.Lock()
	defer n.mu.Unlock()
	if entry := n.byHost[host]; entry != nil && !slices.Contains(entry.ips, ip) {
		entry.nextLookup = time.Time{}
	}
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
