package client

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"leasehold/httpapi/wire"
)

const (
	// voteTimeout is how long a server may take to report its status. A server does that without
	// contacting other nodes, so a server that takes longer is paused or unreachable. On a slow link, a
	// vote instead lasts slowVoteFactor times as long as its first response took, because the other
	// servers may need further round trips for a new TLS connection.
	voteTimeout    = 400 * time.Millisecond
	slowVoteFactor = 4
	// voteGrace is how long a vote continues once the missing responses can at most cause a tie.
	voteGrace = 30 * time.Millisecond
	// memberCheckTimeout is how long a member may stay silent before it counts as gone.
	memberCheckTimeout = 2 * time.Second
)

// poll asks all servers to which cluster they belong. It is a vote or a member check; see cluster_pin.go.
type poll struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// stop ends a poll without a decision. It does nothing for a nil poll.
func (p *poll) stop() {
	if p != nil {
		p.cancel()
	}
}

// joinPollLocked returns the poll in a field of the pin, or starts a poll and keeps it in that field
// until it ends. Unless that poll is stopped, it ends by calling decide, which learns whether any server
// has named its cluster. The pin's mutex is held during both functions.
func (api *API) joinPollLocked(field **poll, timeout time.Duration, decide func(responded bool)) *poll {
	p := api.pin
	if *field != nil {
		return *field
	}
	known := api.servers.known()
	for server, o := range p.origins { // includes former leaders that only a redirect has named
		if o.matches(p.origin) && !slices.Contains(known, server) {
			known = append(known, server)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	started := &poll{cancel: cancel, done: make(chan struct{})}
	*field = started
	go func() {
		defer close(started.done)
		defer cancel()
		isVote := field == &p.vote
		responded := api.askAll(ctx, known, timeout, isVote)
		p.mu.Lock()
		defer p.mu.Unlock()
		*field = nil
		if ctx.Err() == nil { // a response from the pinned cluster cancels ctx under this mutex
			decide(responded)
		}
	}()
	return started
}

// askAll passes the status of every server to the pin, and reports whether any server has named its
// cluster. A vote does not wait for servers that cannot change its result.
func (api *API) askAll(ctx context.Context, servers []string, timeout time.Duration, isVote bool) (responded bool) {
	statuses := make(chan serverStatus, len(servers))
	for _, server := range servers {
		go func() { statuses <- api.fetchStatus(ctx, server, timeout) }()
	}
	var end <-chan time.Time
	begun := time.Now()
	for pending := len(servers) - 1; pending >= 0; pending-- {
		select {
		case v := <-statuses:
			if took := time.Since(begun); isVote && v.err == nil && end == nil {
				end = time.After(max(voteTimeout, slowVoteFactor*took) - took)
			}
			if v.err == nil && v.origin.cluster != "" {
				responded = true
				api.pin.observeStatus(v)
			}
			if api.pin.hasWinner(pending) {
				end = time.After(voteGrace)
			}
		case <-end:
			return responded
		}
	}
	return responded
}

// serverStatus is the result of one status request.
type serverStatus struct {
	server string
	leader string // base URL of the leader according to the server, or "" if it knows none
	status wire.Status
	origin origin
	err    error
}

// fetchStatus requests the status of one server.
func (api *API) fetchStatus(ctx context.Context, server string, timeout time.Duration) serverStatus {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r := get("/v1/status", nil)
	r.withoutKey = !api.servers.uses(server) // a refusal also names the cluster
	o := api.roundTrip(ctx, server, server+r.path, r)
	if o.err != nil {
		return serverStatus{server: server, err: o.err}
	}
	return api.parseStatus(server, o.response)
}

func (api *API) parseStatus(server string, res response) serverStatus {
	v := serverStatus{server: server, origin: res.origin}
	v.err = json.Unmarshal(res.body, &v.status)
	if v.status.Role == "leader" || res.gateway && v.status.Leader != nil {
		v.leader = server
	} else if l := v.status.Leader; l != nil && l.Address != "" {
		v.leader = baseURL(api.servers.scheme, l.Address)
	}
	return v
}
