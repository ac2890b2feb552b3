package client

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"leasehold/httpapi/wire"
)

const (
	// searchTimeout is how long a server may take to report its status. A server does that without
	// contacting other nodes, so a server that takes longer is paused or unreachable.
	searchTimeout = 400 * time.Millisecond
	// searchGrace is how long a search continues after it has found a leader. A former leader that
	// does not yet know that it was replaced may respond faster than its successor.
	searchGrace = 30 * time.Millisecond
	// statusRepeat is the pause between two status requests to one server during a search. While a
	// silent server keeps the search open, the other servers may elect a leader.
	statusRepeat = 50 * time.Millisecond
)

// search finds the leader by requesting the status of all servers concurrently. Calls that look for
// the leader at the same time share one search.
type search struct {
	callers  int  // number of calls that wait for the search; guarded by the API's mutex
	detached bool // the search continues without callers; guarded by the API's mutex
	cancel   context.CancelFunc
	done     chan struct{} // closed when result is set
	result   searchResult
}

// searchResult is what a search has found.
type searchResult struct {
	leader string // base URL of the server that claims to be the leader in the highest term
	term   uint64
	alive  []string // the servers of the pinned cluster that have responded
}

// findLeader starts a search or joins the search in progress. The result is empty if ctx ends
// first.
func (api *API) findLeader(ctx context.Context) searchResult {
	s := api.joinSearch()
	defer api.leaveSearch(s)
	select {
	case <-s.done:
		return s.result
	case <-ctx.Done():
		return searchResult{}
	}
}

// awaitFirstSearch waits for the search that decides which cluster is pinned (see cluster_pin.go),
// and reports whether the search has ended. The search continues if ctx ends first.
func (api *API) awaitFirstSearch(ctx context.Context) bool {
	s := api.joinSearch()
	defer api.leaveSearch(s)
	api.mu.Lock()
	s.detached = true
	api.mu.Unlock()
	select {
	case <-s.done:
		return true
	case <-ctx.Done():
		return false
	}
}

// dropDetachedSearch makes the search in progress end with its last caller, or now if it has none.
func (api *API) dropDetachedSearch() {
	api.mu.Lock()
	defer api.mu.Unlock()
	if s := api.search; s != nil {
		if s.detached = false; s.callers == 0 {
			api.endSearchLocked(s)
		}
	}
}

func (api *API) joinSearch() *search {
	api.mu.Lock()
	defer api.mu.Unlock()
	if s := api.search; s != nil {
		s.callers++
		return s
	}
	// The search does not use the caller's context, because other calls may join it.
	ctx, cancel := context.WithTimeout(context.Background(), searchTimeout)
	s := &search{callers: 1, cancel: cancel, done: make(chan struct{})}
	api.search = s
	go func() {
		defer close(s.done)
		s.result = api.runSearch(ctx)
		api.mu.Lock()
		defer api.mu.Unlock()
		api.endSearchLocked(s)
	}()
	return s
}

// leaveSearch ends the search when its last caller leaves, unless the search is detached.
func (api *API) leaveSearch(s *search) {
	api.mu.Lock()
	defer api.mu.Unlock()
	if s.callers--; s.callers == 0 && !s.detached {
		api.endSearchLocked(s)
	}
}

// endSearchLocked cancels a search and ensures that no further call joins it.
func (api *API) endSearchLocked(s *search) {
	s.cancel()
	if api.search == s {
		api.search = nil
	}
}

// serverStatus is the result of one status request.
type serverStatus struct {
	server string
	status wire.Status
	origin origin
	err    error
}

// runSearch requests the status of all known servers, and of any leader that they name. Until
// it finds a leader, it repeats each request that has succeeded, so at most one request per server
// is in flight. The search ends when every server has responded or failed once.
func (api *API) runSearch(ctx context.Context) searchResult {
	defer func() {
		if !errors.Is(ctx.Err(), context.Canceled) { // a cancelled search is incomplete
			api.pin.searchEnded()
		}
	}()
	var requested []string
	statuses, repeated := make(chan serverStatus), make(chan serverStatus)
	fetch := func(server string, results chan<- serverStatus) {
		select {
		case results <- api.fetchStatus(ctx, server):
		case <-ctx.Done():
		}
	}
	repeat := func(server string) {
		select {
		case <-time.After(statusRepeat):
			fetch(server, repeated)
		case <-ctx.Done():
		}
	}
	ask := func(server string) {
		if !slices.Contains(requested, server) {
			requested = append(requested, server)
			go fetch(server, statuses)
		}
	}
	for _, server := range api.servers.order() {
		ask(server)
	}
	var found searchResult
	var seen []serverStatus
	var grace <-chan time.Time
	for responses := 0; responses < len(requested); {
		var v serverStatus
		select {
		case v = <-statuses:
			responses++
		case v = <-repeated:
		case <-grace:
			return found
		case <-ctx.Done():
			return found
		}
		if v.err != nil {
			continue
		}
		api.pin.setSize(v.origin, 1+len(v.status.Peers))
		api.pin.observe(v.server, v.origin)
		if i := slices.IndexFunc(seen, func(earlier serverStatus) bool { return earlier.server == v.server }); i >= 0 {
			seen[i] = v
		} else {
			seen = append(seen, v)
		}
		if l := v.status.Leader; l != nil && l.Address != "" && v.status.Role != "leader" {
			if named := baseURL(api.servers.scheme, l.Address); !slices.ContainsFunc(requested, sameHost(named)) {
				ask(named)
			}
		}
		before := found.leader
		if found = api.evaluate(seen); found.leader == "" {
			go repeat(v.server)
		}
		// Until enough servers have responded, the leader may belong to another cluster.
		if found.leader != "" && (found.leader != before || grace == nil) && !api.pin.mayChange(len(requested)-responses) {
			grace = time.After(searchGrace)
		}
	}
	return found
}

// evaluate summarizes the statuses from the pinned cluster. It considers all statuses again,
// because the latest response may have changed the pin.
func (api *API) evaluate(seen []serverStatus) (found searchResult) {
	for _, v := range seen {
		if api.pin.refusal(v.server, v.origin) != nil {
			continue
		}
		found.alive = append(found.alive, v.server)
		if v.status.Role == "leader" && (found.leader == "" || v.status.Term > found.term) {
			found.leader, found.term = v.server, v.status.Term
		}
	}
	return found
}

func sameHost(server string) func(string) bool {
	return func(other string) bool { return host(withoutIP(other)) == host(server) }
}

// fetchStatus requests the status of one server.
func (api *API) fetchStatus(ctx context.Context, server string) serverStatus {
	r := get("/v1/status", nil)
	o := api.roundTrip(ctx, server, server+r.path, r)
	if o.err != nil {
		return serverStatus{server: server, err: o.err}
	}
	v := serverStatus{server: server, origin: o.origin}
	v.err = json.Unmarshal(o.body, &v.status)
	return v
}
