package client

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"leasehold/internal/loopback"
)

const (
	// dnsTimeout bounds a DNS lookup. A resolver usually waits 5 s for each name server that is down.
	dnsTimeout = 20 * time.Second
	// refreshWait is how long a new connection waits for a lookup if the result of an earlier
	// lookup is available instead.
	refreshWait = 50 * time.Millisecond
)

var errLookupPending = errors.New("the DNS lookup of the host name has not finished")

// resolver looks up host names and remembers the results, so that a slow name server delays only
// the first connection to a host.
//
// Each new connection starts a lookup or joins the lookup in progress. A lookup does not belong to
// any caller: it continues when the callers time out, and a later attempt uses its result. A failed
// lookup keeps the previous addresses, unless the name no longer exists. Closing the API cancels
// the lookups in progress, which then change nothing; a caller that still waits starts a new
// lookup.
type resolver struct {
	lookupHost func(ctx context.Context, name string) ([]string, error)
	// changed receives the new addresses of a name. It is called with mu held.
	changed func(name string, ips []string)

	mu      sync.Mutex // guards the fields below
	ips     map[string][]string
	pending map[string]*lookup
}

// lookup is one DNS lookup.
type lookup struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done is closed
}

// resolve returns the IP addresses of a host.
func (r *resolver) resolve(ctx context.Context, name string) ([]string, error) {
	if isIP(name) {
		return []string{name}, nil
	}
	for {
		l := r.refresh(name)
		var enough <-chan time.Time
		if len(r.known(name)) > 0 {
			enough = time.After(refreshWait)
		}
		var err error
		select {
		case <-l.done:
			err = l.err
		case <-enough:
		case <-ctx.Done():
			return nil, errLookupPending
		}
		if ips := r.known(name); len(ips) > 0 {
			return ips, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// known returns the addresses of a host without a lookup, or nil if there are none.
func (r *resolver) known(name string) []string {
	if isIP(name) {
		return []string{name}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ips[name]
}

// isWaitingFor reports whether connections to a host have to wait for a lookup.
func (r *resolver) isWaitingFor(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pending[name] != nil && len(r.ips[name]) == 0
}

// refresh returns the lookup of a name that is in progress, or starts one.
func (r *resolver) refresh(name string) *lookup {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l := r.pending[name]; l != nil {
		return l
	}
	ctx, cancel := context.WithTimeout(context.Background(), dnsTimeout)
	l := &lookup{cancel: cancel, done: make(chan struct{})}
	r.pending[name] = l
	go func() {
		defer close(l.done)
		defer cancel()
		ips, err := r.lookupHost(ctx, name)
		if err == nil {
			ips, err = loopback.Restrict(name, ips)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.pending, name)
		if is(ctx.Err(), context.Canceled) {
			return
		}
		l.err = err
		if (err == nil || isNotFound(err)) && !slices.Equal(ips, r.ips[name]) {
			r.ips[name] = ips
			r.changed(name, ips)
		}
	}()
	return l
}

// cancelLookups ends the lookups in progress.
func (r *resolver) cancelLookups() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.pending {
		l.cancel()
	}
}

func isNotFound(err error) bool {
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}

func isIP(name string) bool {
	_, err := netip.ParseAddr(name)
	return err == nil
}

// isOneHost reports whether the addresses of a name are assumed to belong to a single machine,
// which has at most one IPv4 and one IPv6 address.
func isOneHost(ips []string) bool {
	return len(ips) < 2 || len(ips) == 2 && strings.Contains(ips[0], ":") != strings.Contains(ips[1], ":")
}

// prefetch starts a lookup for each server whose addresses are unknown.
func (api *API) prefetch(servers []string) (lookups []*lookup) {
	if api.dialer == nil {
		return nil
	}
	for _, server := range servers {
		if name := hostname(server); len(api.dialer.known(name)) == 0 {
			lookups = append(lookups, api.dialer.refresh(name))
		}
	}
	return lookups
}

// awaitAddresses waits until one of the servers has an IP address, all their lookups have failed,
// or the deadline has passed. Calls use it before their first attempt, whose timeout is too short
// for a slow lookup.
func (api *API) awaitAddresses(ctx context.Context, deadline time.Time, servers ...string) (found bool) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	lookups := api.prefetch(servers)
	if len(lookups) < len(servers) {
		return true
	}
	succeeded := make(chan bool, len(lookups))
	for _, l := range lookups {
		go func() {
			select {
			case <-l.done:
				succeeded <- l.err == nil
			case <-ctx.Done():
				succeeded <- false
			}
		}()
	}
	for range lookups {
		if <-succeeded {
			return true
		}
	}
	return false
}

// awaitGiven is awaitAddresses for the given servers, and does nothing after its first success. It
// returns how long a successful lookup took. That time does not count against Config.Timeout,
// because a redirect may need a second lookup.
func (api *API) awaitGiven(ctx context.Context) time.Duration {
	if api.resolved.Load() {
		return 0
	}
	begun := time.Now()
	if !api.awaitAddresses(ctx, begun.Add(api.timeout), api.servers.given...) {
		return 0
	}
	api.resolved.Store(true)
	return time.Since(begun)
}
