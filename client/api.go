package client

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/httpapi/wire"
)

// API calls the servers of one cluster, and hides which of them leads: one method
// makes one call. It may be used by any number of goroutines at once.
type API struct {
	servers *servers
	home    *home
	http    *http.Client
	key     string // empty: none is sent

	timeout, tryTimeout time.Duration
	// ownsHTTP: the HTTP client was made here, so its connections can be closed.
	ownsHTTP bool
	// leases of the Client that this API belongs to; nil if it belongs to none.
	leases *renewer
	// tracesConns: the transport calls the hooks of package httptrace.
	tracesConns bool

	closed atomic.Bool // with the [Client] that it belongs to

	mu         sync.Mutex              // guards what follows
	health     map[string]*healthCheck // by server, where requests wait
	search     *search                 // that is under way, nil if none is
	collectors map[string]*collector   // by the URL of their batches
}

// NewAPI makes no connection yet. It takes no notice of config.Holder.
func NewAPI(config Config) (*API, error) {
	if err := config.Validate(); err != nil {
		return nil, err
	}
	list, err := newServers(config.Servers, config.scheme())
	if err != nil {
		return nil, err
	}
	api := &API{servers: list, home: newHome(list.given), key: config.Key, timeout: config.Timeout, tryTimeout: config.TryTimeout, health: make(map[string]*healthCheck), collectors: make(map[string]*collector)}
	if api.timeout == 0 {
		api.timeout = DefaultTimeout
	}
	if api.tryTimeout == 0 {
		api.tryTimeout = DefaultTryTimeout
	}
	hc := config.HTTPClient
	if hc == nil {
		hc, api.ownsHTTP = newHTTPClient(config.TLS), true
	}
	// A copy, because redirects are followed here: their number is bounded, and it
	// must be known which server has answered. And its timeout is for a try: a request
	// that waits, or a stream, would lose its place to it again and again.
	own := *hc
	if own.Timeout > 0 {
		api.tryTimeout, own.Timeout = min(api.tryTimeout, own.Timeout), 0
	}
	own.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	api.http = &own
	_, api.tracesConns = own.Transport.(*http.Transport)
	api.tracesConns = api.tracesConns || own.Transport == nil
	return api, nil
}

// send sends one request, and follows no redirect.
func (api *API) send(r *http.Request) (*http.Response, error) {
	if api.key != "" {
		r.Header.Set(wire.KeyHeader, api.key)
	}
	return api.http.Do(r)
}

// Close closes idle connections, unless they are those of an HTTP client that was
// given. Calls under way go on.
func (api *API) Close() error {
	api.home.endRollCall()
	if api.ownsHTTP {
		api.http.CloseIdleConnections()
	}
	return nil
}

// Leader returns the URL of the server that is taken for the leader, empty if none
// is known. It is learned by calls that only a leader answers.
func (api *API) Leader() string { return api.servers.currentLeader() }

// call makes a request to whichever server can serve it, and decodes the answer.
func call[T any](ctx context.Context, api *API, r request) (T, error) {
	a, err := api.retry(ctx, r)
	into, decoded := a.value.(T)
	if err != nil || decoded {
		return into, err
	}
	return into, decode(a.body, &into, api.Leader())
}

// ask makes a request to one server, once. Its answer is wanted, not the
// cluster's, so no other server will do.
func ask[T any](ctx context.Context, api *API, server string, r request) (T, error) {
	var into T
	if api.closed.Load() {
		return into, ErrClosed
	}
	base, err := parseServer(server, api.servers.scheme)
	if err != nil {
		return into, err
	}
	ctx, cancel := context.WithTimeout(ctx, min(api.timeout, api.tryTimeout))
	defer cancel()
	r.anyCluster = true
	o := api.exchange(ctx, base, base+r.path, r)
	if o.err == nil {
		o = o.judge(base, r)
	}
	if o.err != nil {
		return into, o.err
	}
	return into, decode(o.body, &into, base)
}

// askAny is [ask] for a named server, or [call] if none is named.
func askAny[T any](ctx context.Context, api *API, server string, r request) (T, error) {
	if server == "" {
		return call[T](ctx, api, r)
	}
	return ask[T](ctx, api, server, r)
}

func decode(body []byte, into any, server string) error {
	if err := json.Unmarshal(body, into); err != nil {
		return unexpected(server, http.StatusOK, excerpt(body))
	}
	return nil
}
