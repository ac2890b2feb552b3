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
	// searchTimeout is how long a server may take to say how it sees itself. It does
	// so without asking others, so one that takes longer is paused or cut off.
	searchTimeout = 400 * time.Millisecond
	// searchGrace is how long a search goes on after it has found a leader: one that
	// was replaced and does not know it yet may be quicker than its successor.
	searchGrace = 30 * time.Millisecond
)

// search asks all servers at the same time who leads. Calls that look for the
// leader at the same time share one.
type search struct {
	callers  int  // calls; guarded by the API's mutex
	detached bool // it continues without calls; guarded by the API's mutex
	cancel   context.CancelFunc
	done     chan struct{} // closed when found is set
	result   searchResult
}

// found is the result of a search.
type searchResult struct {
	leader string // base URL of the server that says it leads, in the latest term
	term   uint64
	alive  []string // the servers that have answered
}

// find makes a search or joins one. It finds nothing if ctx ends first.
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

// awaitFirstSearch waits for a search that can settle the home, and reports whether it has ended.
// The search continues if ctx ends first.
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

// dropKeptSearch makes the search in progress end with its last call, or now if it has none.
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
	// Not with the caller's context: others may join.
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

// leaveSearch ends the search with the last call that shared it, unless it is kept.
func (api *API) leaveSearch(s *search) {
	api.mu.Lock()
	defer api.mu.Unlock()
	if s.callers--; s.callers == 0 && !s.detached {
		api.endSearchLocked(s)
	}
}

// endSearchLocked sees to it that nobody joins a search that is over.
func (api *API) endSearchLocked(s *search) {
	s.cancel()
	if api.search == s {
		api.search = nil
	}
}

// view is how a server sees itself.
type serverStatus struct {
	server string
	status wire.Status
	origin origin
	err    error
}

// askAll asks the servers, and those that they name as their leader.
func (api *API) runSearch(ctx context.Context) searchResult {
	defer func() {
		if !errors.Is(ctx.Err(), context.Canceled) { // else its callers have left it half way
			api.pin.searchEnded()
		}
	}()
	var requested []string
	statuses := make(chan serverStatus)
	ask := func(server string) {
		if slices.Contains(requested, server) {
			return
		}
		requested = append(requested, server)
		go func() {
			select {
			case statuses <- api.fetchStatus(ctx, server):
			case <-ctx.Done():
			}
		}()
	}
	for _, server := range api.servers.order() {
		ask(server)
	}
	var f searchResult
	var seen []serverStatus
	var grace <-chan time.Time
	for responses := 0; responses < len(requested); responses++ {
		var v serverStatus
		select {
		case v = <-statuses:
		case <-grace:
			return f
		case <-ctx.Done():
			return f
		}
		if v.err != nil {
			continue
		}
		api.pin.setSize(v.origin, 1+len(v.status.Peers))
		api.pin.observe(v.server, v.origin)
		seen = append(seen, v)
		if l := v.status.Leader; l != nil && l.Address != "" && v.status.Role != "leader" {
			if named := baseURL(api.servers.scheme, l.Address); !slices.ContainsFunc(requested, sameHost(named)) {
				ask(named)
			}
		}
		before := f.leader
		f = api.evaluate(seen)
		// A leader may be that of another cluster until enough have answered.
		if f.leader != "" && (f.leader != before || grace == nil) && !api.pin.mayChange(len(requested)-responses-1) {
			grace = time.After(searchGrace)
		}
	}
	return f
}

// evaluate returns what the servers of our cluster have said. Which cluster that is may have
// become clear with the last answer.
func (api *API) evaluate(seen []serverStatus) (f searchResult) {
	for _, v := range seen {
		if api.pin.refusal(v.server, v.origin) != nil {
			continue
		}
		f.alive = append(f.alive, v.server)
		if v.status.Role == "leader" && (f.leader == "" || v.status.Term > f.term) {
			f.leader, f.term = v.server, v.status.Term
		}
	}
	return f
}

func sameHost(server string) func(string) bool {
	return func(other string) bool { return host(withoutIP(other)) == host(server) }
}

// viewOf asks one server how it sees itself.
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
