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
	sharing int  // calls; guarded by the API's mutex
	kept    bool // it continues without calls; guarded by the API's mutex
	cancel  context.CancelFunc
	done    chan struct{} // closed when found is set
	found   found
}

// found is the result of a search.
type found struct {
	leader string // base URL of the server that says it leads, in the latest term
	term   uint64
	alive  []string // the servers that have answered
}

// find makes a search or joins one. It finds nothing if ctx ends first.
func (api *API) find(ctx context.Context) found {
	s := api.joinSearch()
	defer api.leaveSearch(s)
	select {
	case <-s.done:
		return s.found
	case <-ctx.Done():
		return found{}
	}
}

// awaitFirstSearch waits for a search that can settle the home, and reports whether it has ended.
// The search continues if ctx ends first.
func (api *API) awaitFirstSearch(ctx context.Context) bool {
	s := api.joinSearch()
	defer api.leaveSearch(s)
	api.mu.Lock()
	s.kept = true
	api.mu.Unlock()
	select {
	case <-s.done:
		return true
	case <-ctx.Done():
		return false
	}
}

// dropKeptSearch makes the search in progress end with its last call, or now if it has none.
func (api *API) dropKeptSearch() {
	api.mu.Lock()
	defer api.mu.Unlock()
	if s := api.search; s != nil {
		if s.kept = false; s.sharing == 0 {
			api.endSearchLocked(s)
		}
	}
}

func (api *API) joinSearch() *search {
	api.mu.Lock()
	defer api.mu.Unlock()
	if s := api.search; s != nil {
		s.sharing++
		return s
	}
	// Not with the caller's context: others may join.
	ctx, cancel := context.WithTimeout(context.Background(), searchTimeout)
	s := &search{sharing: 1, cancel: cancel, done: make(chan struct{})}
	api.search = s
	go func() {
		defer close(s.done)
		s.found = api.askAll(ctx)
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
	if s.sharing--; s.sharing == 0 && !s.kept {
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
type view struct {
	server string
	status wire.Status
	origin origin
	err    error
}

// askAll asks the servers, and those that they name as their leader.
func (api *API) askAll(ctx context.Context) found {
	defer func() {
		if !errors.Is(ctx.Err(), context.Canceled) { // else its callers have left it half way
			api.home.searched()
		}
	}()
	var asked []string
	views := make(chan view)
	ask := func(server string) {
		if slices.Contains(asked, server) {
			return
		}
		asked = append(asked, server)
		go func() {
			select {
			case views <- api.viewOf(ctx, server):
			case <-ctx.Done():
			}
		}()
	}
	for _, server := range api.servers.order() {
		ask(server)
	}
	var f found
	var seen []view
	var grace <-chan time.Time
	for answers := 0; answers < len(asked); answers++ {
		var v view
		select {
		case v = <-views:
		case <-grace:
			return f
		case <-ctx.Done():
			return f
		}
		if v.err != nil {
			continue
		}
		api.home.setSize(v.origin, 1+len(v.status.Peers))
		api.home.observe(v.server, v.origin)
		seen = append(seen, v)
		if l := v.status.Leader; l != nil && l.Address != "" && v.status.Role != "leader" {
			if named := baseURL(api.servers.scheme, l.Address); !slices.ContainsFunc(asked, sameHost(named)) {
				ask(named)
			}
		}
		before := f.leader
		f = api.evaluate(seen)
		// A leader may be that of another cluster until enough have answered.
		if f.leader != "" && (f.leader != before || grace == nil) && !api.home.mayChange(len(asked)-answers-1) {
			grace = time.After(searchGrace)
		}
	}
	return f
}

// evaluate returns what the servers of our cluster have said. Which cluster that is may have
// become clear with the last answer.
func (api *API) evaluate(seen []view) (f found) {
	for _, v := range seen {
		if api.home.refusal(v.server, v.origin) != nil {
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
func (api *API) viewOf(ctx context.Context, server string) view {
	r := get("/v1/status", nil)
	o := api.roundTrip(ctx, server, server+r.path, r)
	if o.err != nil {
		return view{server: server, err: o.err}
	}
	v := view{server: server, origin: o.origin}
	v.err = json.Unmarshal(o.body, &v.status)
	return v
}
