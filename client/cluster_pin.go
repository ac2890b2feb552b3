package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// A client belongs to one life of one cluster: its home. It ignores responses from anywhere else,
// because a node that was set up again, restored from a backup or listed by mistake would grant
// leases that are held at home.
//
//	unknown ── first response ──▶ provisional ── first search ──▶ settled ◀─┐
//	                                                                 │      │ move, or stay
//	                                          a successor responds ──┴─▶ roll call
//
// While the home is provisional, it is the cluster that more of the given servers name than any
// other. A tie goes to the larger cluster, since a node that was set up again is alone. Calls wait
// for that first search, and one that ends earlier accepts no response. With one given server there
// is nothing to compare, so the first response settles the home.
//
// A settled home changes only at the end of a roll call, which asks every known server, and only
// if no member of the home has responded to anything since the roll call began. A successor is
// another life of the same cluster, or a cluster that a majority of the given servers name.
//
// A name with several addresses has one vote, for the cluster that at least half of its responding
// addresses name. With Config.ClusterID the same rules choose among the lives of that one cluster.
//
// Calls share the first search and the roll call. Both continue when the calls leave, so that callers
// with short timeouts succeed eventually. Closing the API ends both without a decision.

var errHomeUndecided = errors.New("it responded before the other servers had confirmed its cluster")

// rollCallTimeout is how long a member may stay silent before it counts as gone.
const rollCallTimeout = 2 * time.Second

const (
	// clusterHeader names a cluster: in a response the server's, in a request the intended one.
	clusterHeader = "X-Leasehold-Cluster"
	// lifeHeader names the life of the server's cluster. Each restore starts a new life.
	lifeHeader = "X-Leasehold-Life"
)

// origin is where a response comes from. A field is empty if the response does not say, as with
// older versions.
type origin struct{ cluster, life string }

// originOf reads the origin of a response. A proxy may drop the headers, but most bodies also
// name the cluster.
func originOf(header http.Header, body []byte) origin {
	if id := header.Get(clusterHeader); id != "" {
		return origin{id, header.Get(lifeHeader)}
	}
	var named struct {
		ClusterID string     `json:"cluster_id"`
		LifeID    string     `json:"life_id"`
		Lease     wire.Lease `json:"lease"` // of a refusal
	}
	_ = json.Unmarshal(body, &named) // the body may be anything
	return origin{cmp.Or(named.ClusterID, named.Lease.ClusterID), named.LifeID}
}

// matches reports whether both name the same cluster and do not name different lives.
func (o origin) matches(other origin) bool {
	return o.cluster == other.cluster && (o.life == other.life || o.life == "" || other.life == "")
}

// home decides which responses a client accepts.
type home struct {
	servers  *servers
	required string // Config.ClusterID; never changes

	mu       sync.Mutex // guards what follows
	origin   origin     // zero while unknown
	settled  bool
	origins  map[string]origin // what each server said last
	sizes    map[origin]int    // number of nodes, as far as a search has shown it
	rollCall *rollCall         // nil unless one is in progress
}

// rollCall looks for a member of the home that still responds.
type rollCall struct {
	cancel context.CancelFunc // ends the roll call without a move
	done   chan struct{}
}

func newHome(list *servers, required string) *home {
	return &home{servers: list, required: required, origins: make(map[string]origin), sizes: make(map[origin]int)}
}

// excludes reports whether Config.ClusterID rules out an origin.
func (h *home) excludes(o origin) bool {
	return h.required != "" && o.cluster != "" && o.cluster != h.required
}

// checkRequiredCluster returns an error unless the server may belong to the cluster that
// Config.ClusterID names. It asks the server before the first request, because a node of an older
// version ignores the cluster that a request names, and a proxy may drop that header.
func (api *API) checkRequiredCluster(ctx context.Context, server string) *Error {
	h := api.home
	if h.required == "" || h.lastOrigin(server).cluster == h.required {
		return nil
	}
	r := get("/v1/status", nil)
	o := api.roundTrip(ctx, server, server+r.path, r)
	if o.err != nil {
		return o.err
	}
	if h.observe(server, o.origin); h.excludes(o.origin) {
		return h.refusal(server, o.origin)
	}
	return nil
}

// checkNotLeft returns the loss of a grant if the client has moved away from its cluster.
func (h *home) checkNotLeft(cluster string) *Error {
	if cluster == "" {
		return nil
	}
	if now := h.clusterID(); now != "" && now != cluster {
		detail := fmt.Sprintf("the grant belongs to cluster %s, which cluster %s has replaced", cluster, now)
		return &Error{Problem: wire.Problem{Code: "lease_lost", Detail: detail}}
	}
	return nil
}

// lastOrigin returns what a server said about itself last.
func (h *home) lastOrigin(server string) origin {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.origins[server]
}

// checkOrigin returns an error unless a response comes from the home. It waits for the search or
// roll call that the decision needs.
func (api *API) checkOrigin(ctx context.Context, server string, from origin) *Error {
	if from.cluster == "" {
		return nil
	}
	if !api.home.isSettled() && !api.awaitFirstSearch(ctx) {
		return unreachable(server, errHomeUndecided)
	}
	if api.home.observe(server, from) {
		return nil
	}
	if r := api.joinRollCall(from); r != nil {
		select {
		case <-r.done:
		case <-ctx.Done():
		}
	}
	return api.home.refusal(server, from)
}

// joinRollCall returns the roll call in progress or starts one. It returns nil if the origin
// cannot succeed the home.
func (api *API) joinRollCall(successor origin) *rollCall {
	h := api.home
	h.mu.Lock()
	defer h.mu.Unlock()
	if successor.matches(h.origin) || h.excludes(successor) ||
		successor.cluster != h.origin.cluster && 2*h.countLocked(successor) <= len(h.servers.given) {
		return nil
	}
	if h.rollCall != nil {
		return h.rollCall
	}
	known := api.servers.order()
	for server, o := range h.origins { // includes former leaders that only a redirect has named
		if o.matches(h.origin) && !slices.Contains(known, server) {
			known = append(known, server)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &rollCall{cancel: cancel, done: make(chan struct{})}
	h.rollCall = r
	go func() {
		defer close(r.done)
		defer cancel()
		api.callRoll(ctx, known)
		h.mu.Lock()
		defer h.mu.Unlock()
		h.rollCall = nil
		if ctx.Err() == nil { // a response from the home would have cancelled it, under this mutex
			h.origin = successor
			api.servers.forgetLeader()
		}
	}()
	return r
}

// callRoll asks all servers concurrently, and returns when each has responded or failed.
func (api *API) callRoll(ctx context.Context, servers []string) {
	ctx, cancel := context.WithTimeout(ctx, rollCallTimeout)
	defer cancel()
	inParallel(len(servers), servers, func(server string) {
		if v := api.viewOf(ctx, server); v.err == nil {
			api.home.observe(server, v.origin)
		}
	})
}

// endRollCall ends the roll call in progress, if there is one, without a move.
func (h *home) endRollCall() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.rollCall != nil {
		h.rollCall.cancel()
	}
}

// observe records the origin of a response that has just arrived, and reports whether it is the
// home.
func (h *home) observe(server string, from origin) bool {
	if from.cluster == "" {
		return true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.origins[server] = from
	if h.excludes(from) {
		return false
	}
	if h.origin.cluster == "" || !h.settled && !from.matches(h.origin) &&
		cmp.Or(h.countLocked(from)-h.countLocked(h.origin), h.sizes[from]-h.sizes[h.origin]) > 0 {
		h.origin = from
	}
	h.settled = h.settled || h.servers.isSingle()
	if !from.matches(h.origin) {
		return false
	}
	h.origin.life = cmp.Or(h.origin.life, from.life)
	if h.rollCall != nil {
		h.rollCall.cancel()
	}
	return true
}

// refusal returns the error for a response that does not come from the home, or nil if it does.
func (h *home) refusal(server string, from origin) *Error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if from.cluster == "" || from.matches(h.origin) {
		return nil
	}
	detail := fmt.Sprintf("%s: is a node of cluster %s, not of cluster %s", host(server), from.cluster, cmp.Or(h.required, h.origin.cluster))
	if from.cluster == h.origin.cluster {
		detail = fmt.Sprintf("%s: belongs to life %s of the cluster, not to life %s", host(server), from.life, h.origin.life)
	}
	return &Error{Problem: wire.Problem{Code: codeUnreachable, Detail: detail}, Server: withoutIP(server), source: server}
}

// countLocked returns how many of the given servers have named the origin.
func (h *home) countLocked(o origin) (n int) {
	for _, given := range h.servers.given {
		agree, differ := 0, 0
		for _, server := range h.servers.behind(given) {
			if said, known := h.origins[server]; said.matches(o) {
				agree++
			} else if known {
				differ++
			}
		}
		// A name is asked as a whole until its addresses are known.
		if agree > 0 && agree >= differ || agree+differ == 0 && h.origins[given].matches(o) {
			n++
		}
	}
	return n
}

// setSize records how many nodes a cluster has.
func (h *home) setSize(o origin, nodes int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sizes[o] = nodes
}

// mayChange reports whether the provisional home could still change once the pending servers
// have responded.
func (h *home) mayChange(pending int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for server, o := range h.origins {
		if h.servers.isGiven(server) && !o.matches(h.origin) {
			pending++
		}
	}
	return !h.settled && h.origin.cluster != "" && pending > h.countLocked(h.origin)
}

func (h *home) isSettled() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.settled || h.servers.isSingle()
}

// searched records the end of a search, which settles the home if any server has named one.
func (h *home) searched() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.settled = h.settled || h.origin.cluster != ""
}

// clusterID returns the ID of the home's cluster, or "" while it is unknown.
func (h *home) clusterID() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return cmp.Or(h.required, h.origin.cluster)
}
