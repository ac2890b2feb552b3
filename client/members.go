package client

import (
	"context"
	"net/url"
	"slices"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// membersTimeout is how long each node has to say who leads. One that is frozen would hold up
// the answer, and may still take itself for the leader.
const membersTimeout = time.Second

// Members reads the members of the cluster as the leader sees them; while there is none, as
// some other server does.
func (api *API) Members(ctx context.Context) (wire.Cluster, error) {
	api.awaitGiven(ctx)
	var mu sync.Mutex // guards what follows
	var latest wire.Status
	var informant string // the server that sent latest
	quickly, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	inParallel(16, api.servers.order(), func(server string) {
		s, err := askServer[wire.Status](quickly, api, server, get("/v1/status", nil), membersTimeout)
		mu.Lock()
		defer mu.Unlock()
		if err == nil && s.Leader != nil && (s.Term > latest.Term || s.Term == latest.Term && latest.Role != "leader") {
			latest, informant = s, server
		}
	})
	var best []string // the leader, then the server that knows the most
	if latest.Leader != nil {
		if latest.Role != "leader" {
			best = append(best, baseURL(api.servers.scheme, latest.Leader.Address))
		}
		best = append(best, informant)
	}
	for _, server := range best {
		if c, err := askServer[wire.Cluster](ctx, api, server, clusterRequest(), membersTimeout); err == nil {
			return c, nil
		}
	}
	return api.Cluster(ctx)
}

// RemoveNode takes a member out of the cluster, for good. It is refused if that could stop
// the cluster. After [ErrUnknown] look at the members before you ask again: a node that joins
// in its place may have the same id.
func (api *API) RemoveNode(ctx context.Context, id string) (wire.RemoveNode, error) {
	r, err := post("/v1/remove-node", wire.RemoveNodeRequest{ID: id}, id)
	if err != nil {
		return wire.RemoveNode{}, err
	}
	r.notIdempotent = true
	r.fits = fits(func(removed wire.RemoveNode) bool { return removed.ID == id })
	return call[wire.RemoveNode](ctx, api, r)
}

// Transfer makes another node the leader and returns it. If to is empty, the first voter that
// confirms the log takes over.
func (api *API) Transfer(ctx context.Context, to string) (wire.Transfer, error) {
	r, err := post("/v1/transfer", wire.TransferRequest{To: to}, to)
	if err != nil {
		return wire.Transfer{}, err
	}
	r.notIdempotent = to == "" // twice would be one node further
	r.fits = fits(func(done wire.Transfer) bool { return done.Leader.ID != "" })
	return call[wire.Transfer](ctx, api, r)
}

const (
	// learnAgain is how often a leader is asked for the members, and learnFirst when the
	// first one is: few clients that end at once need them.
	learnAgain = time.Minute
	learnFirst = time.Second
)

// learnMembers asks a leader that has just answered for the members, if it is time: they
// may all have been replaced since the client was given its list of servers.
func (c *Client) learnMembers(leader string) {
	if !c.api.servers.shouldRefreshMembers(leader) || !c.enter() {
		return
	}
	go func() {
		defer c.inFlight.Done()
		if cluster, err := askServer[wire.Cluster](c.ctx, c.api, leader, clusterRequest(), c.api.tryTimeout); err == nil {
			c.api.servers.learn(leader, cluster.Members)
			c.api.prefetch(c.api.servers.all()) // a failover must not wait for a slow name server
		}
	}()
}

// shouldRefreshMembers reports whether to ask a leader for the members, once for all callers.
func (s *servers) shouldRefreshMembers(leader string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	since := time.Since(s.learned)
	if s.onlyGiven || since < learnFirst || leader == s.learnedFrom && since < learnAgain {
		return false
	}
	s.learned, s.learnedFrom = time.Now(), leader
	return true
}

// learn puts members behind the servers that were given, and drops those that are gone.
func (s *servers) learn(from string, members []wire.Member) {
	base, err := url.Parse(from)
	if err != nil || len(members) == 0 {
		return
	}
	var addresses []string
	for _, m := range members {
		addresses = append(addresses, baseURL(base.Scheme, m.Address))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ranked = slices.DeleteFunc(s.ranked, func(server string) bool {
		return !s.isGiven(server) && !slices.Contains(addresses, server)
	})
	for _, server := range addresses {
		if !s.isGiven(server) && !slices.Contains(s.ranked, server) {
			s.ranked = append(s.ranked, server)
		}
	}
}
