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
	"sync/atomic"
	"time"

	"leasehold/httpapi/wire"
)

// A client accepts responses from only one cluster: it is pinned to that cluster. A restore from a
// backup keeps the cluster ID but starts a new "life" of the cluster, so the pin also names one
// life.
//
// Without the pin, the client could reach a node that was set up again with empty data, restored
// from a backup or listed by mistake. Such a node would grant leases that are held in the pinned
// cluster.
//
// The "given" servers are those in Config.Servers.
//
//	unknown ── first response ──▶ provisional ── first search ──▶ settled ◀─┐
//	                                                                 │      │ move, or stay
//	                                          a successor responds ──┴─▶ member probe
//
// While the pin is provisional, it is the cluster to which the largest number of given servers
// belong. A tie goes to the larger cluster, since a node that was set up again forms a cluster of
// one node. A call accepts a response only after the first leader search has ended, and fails if
// its context ends before then. With one given server there is nothing to compare, so the first
// response settles the pin.
//
// A settled pin moves only to a successor: another life of the same cluster, or a cluster to which
// a majority of the given servers belong. Before the pin moves, the client runs a member probe,
// which contacts every known server. The pin moves at the end of the probe, unless a member of the
// pinned cluster has responded to any request since the probe began.
//
// A host name with several addresses has one vote, for the cluster that at least half of its
// responding addresses report. With Config.ClusterID, the same rules choose among the lives of that
// one cluster.
//
// Calls share the first search and the member probe. Both continue after those calls have ended, so
// that callers with short timeouts succeed eventually. Closing the API ends both without a
// decision.

var errPinUndecided = errors.New("the response arrived before the other servers had confirmed which cluster to use")

// memberProbeTimeout is how long a member may stay silent before it counts as gone.
const memberProbeTimeout = 2 * time.Second

const (
	// clusterHeader names the server's cluster in a response, and the intended cluster in a
	// request.
	clusterHeader = "X-Leasehold-Cluster"
	// lifeHeader names the life of the server's cluster. Each restore starts a new life.
	lifeHeader = "X-Leasehold-Life"
)

// origin is the cluster and life from which a response comes. A field is empty if the response does
// not contain it, as with older servers.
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
		Lease     wire.Lease `json:"lease"` // set in a refusal
	}
	_ = json.Unmarshal(body, &named) // the body may be anything
	return origin{cmp.Or(named.ClusterID, named.Lease.ClusterID), named.LifeID}
}

// matches reports whether both origins name the same cluster and do not name different lives.
func (o origin) matches(other origin) bool {
	return o.cluster == other.cluster && (o.life == other.life || o.life == "" || other.life == "")
}

// clusterPin decides which responses a client accepts.
type clusterPin struct {
	servers  *serverList
	required string        // Config.ClusterID; never changes
	moves    atomic.Uint64 // how often the settled pin has moved

	mu      sync.Mutex // guards the fields below
	origin  origin     // the pinned cluster and life; zero while unknown
	settled bool
	origins map[string]origin // the origin that each server reported last
	sizes   map[origin]int    // number of nodes, as far as a search has shown it
	probe   *memberProbe      // the member probe in progress, or nil
}

// memberProbe looks for a member of the pinned cluster that still responds.
type memberProbe struct {
	cancel context.CancelFunc // ends the probe without moving the pin
	done   chan struct{}
}

func newClusterPin(list *serverList, required string) *clusterPin {
	return &clusterPin{servers: list, required: required, origins: make(map[string]origin), sizes: make(map[origin]int)}
}

// excludes reports whether Config.ClusterID rules out an origin.
func (p *clusterPin) excludes(o origin) bool {
	return p.required != "" && o.cluster != "" && o.cluster != p.required
}

// checkRequiredCluster returns an error unless the server may belong to the cluster that
// Config.ClusterID names. It asks the server before the first request, because a node of an older
// version ignores the cluster that a request names, and a proxy may drop that header.
func (api *API) checkRequiredCluster(ctx context.Context, server string) *Error {
	p := api.pin
	if p.required == "" || p.lastOrigin(server).cluster == p.required {
		return nil
	}
	r := get("/v1/status", nil)
	o := api.roundTrip(ctx, server, server+r.path, r)
	if o.err != nil {
		return o.err
	}
	if p.observe(server, o.origin); p.excludes(o.origin) {
		return p.refusal(server, o.origin)
	}
	return nil
}

// checkNotLeft returns a lease_lost error if the client has moved away from a grant's cluster.
func (p *clusterPin) checkNotLeft(cluster string) *Error {
	if cluster == "" {
		return nil
	}
	if now := p.clusterID(); now != "" && now != cluster {
		return replacedError(origin{cluster: cluster}, origin{cluster: now})
	}
	return nil
}

// replacedError returns the lease_lost error for a grant of a cluster or life that the client has left.
func replacedError(old, successor origin) *Error {
	detail := fmt.Sprintf("the grant belongs to cluster %s, which cluster %s has replaced", old.cluster, successor.cluster)
	if old.cluster == successor.cluster {
		detail = "the cluster was restored from a backup, which ends all grants"
	}
	return &Error{Problem: wire.Problem{Code: "lease_lost", Detail: detail}}
}

// lastOrigin returns the origin that a server reported last.
func (p *clusterPin) lastOrigin(server string) origin {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.origins[server]
}

// checkOrigin returns an error unless a response comes from the pinned cluster. If the decision
// needs a search or a member probe, checkOrigin waits for it.
func (api *API) checkOrigin(ctx context.Context, server string, from origin) *Error {
	if from.cluster == "" {
		return nil
	}
	if !api.pin.isSettled() && !api.awaitFirstSearch(ctx) {
		return unreachable(server, errPinUndecided)
	}
	if api.pin.observe(server, from) {
		return nil
	}
	if r := api.joinMemberProbe(from); r != nil {
		select {
		case <-r.done:
		case <-ctx.Done():
		}
	}
	return api.pin.refusal(server, from)
}

// joinMemberProbe returns the member probe in progress or starts a new probe. It returns nil if the
// origin does not qualify as a successor.
func (api *API) joinMemberProbe(successor origin) *memberProbe {
	p := api.pin
	p.mu.Lock()
	defer p.mu.Unlock()
	if successor.matches(p.origin) || p.excludes(successor) ||
		successor.cluster != p.origin.cluster && 2*p.votesLocked(successor) <= len(p.servers.given) {
		return nil
	}
	if p.probe != nil {
		return p.probe
	}
	known := api.servers.order()
	for server, o := range p.origins { // includes former leaders that only a redirect has named
		if o.matches(p.origin) && !slices.Contains(known, server) {
			known = append(known, server)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &memberProbe{cancel: cancel, done: make(chan struct{})}
	p.probe = r
	go func() {
		defer close(r.done)
		defer cancel()
		api.probeMembers(ctx, known)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.probe = nil
		if ctx.Err() == nil { // a response from the pinned cluster cancels ctx under this mutex
			p.moves.Add(1)
			api.tracker.sawMove(p.origin, successor) // before any response of the successor is accepted
			p.origin = successor
			api.servers.forgetLeader()
		}
	}()
	return r
}

// probeMembers contacts all servers concurrently, and returns when each has responded or failed.
func (api *API) probeMembers(ctx context.Context, servers []string) {
	ctx, cancel := context.WithTimeout(ctx, memberProbeTimeout)
	defer cancel()
	inParallel(len(servers), servers, func(server string) {
		if v := api.fetchStatus(ctx, server); v.err == nil {
			api.pin.observe(server, v.origin)
		}
	})
}

// cancelProbe ends the member probe in progress, if any, without moving the pin.
func (p *clusterPin) cancelProbe() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.probe != nil {
		p.probe.cancel()
	}
}

// observe records the origin of a response that has just arrived, and reports whether the response
// is acceptable: it comes from the pinned cluster, or names no cluster.
func (p *clusterPin) observe(server string, from origin) bool {
	if from.cluster == "" {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.origins[server] = from
	if p.excludes(from) {
		return false
	}
	if p.origin.cluster == "" || !p.settled && !from.matches(p.origin) &&
		cmp.Or(p.votesLocked(from)-p.votesLocked(p.origin), p.sizes[from]-p.sizes[p.origin]) > 0 {
		p.origin = from
	}
	p.settled = p.settled || p.servers.isSingle()
	if !from.matches(p.origin) {
		return false
	}
	p.origin.life = cmp.Or(p.origin.life, from.life)
	if p.probe != nil {
		p.probe.cancel()
	}
	return true
}

// refusal returns an error if a response comes from another cluster or life than the pin.
func (p *clusterPin) refusal(server string, from origin) *Error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if from.cluster == "" || from.matches(p.origin) {
		return nil
	}
	detail := fmt.Sprintf("%s: the node belongs to cluster %s, not to cluster %s", host(server), from.cluster, cmp.Or(p.required, p.origin.cluster))
	if from.cluster == p.origin.cluster {
		detail = fmt.Sprintf("%s: the node belongs to life %s of the cluster, not to life %s", host(server), from.life, p.origin.life)
	}
	return &Error{Problem: wire.Problem{Code: codeUnreachable, Detail: detail}, Server: withoutIP(server), source: server}
}

// votesLocked returns how many of the given servers have reported the origin.
func (p *clusterPin) votesLocked(o origin) (n int) {
	for _, given := range p.servers.given {
		agree, differ := 0, 0
		for _, server := range p.servers.expand(given) {
			if last, known := p.origins[server]; last.matches(o) {
				agree++
			} else if known {
				differ++
			}
		}
		// Until the addresses of a name are known, its origin is recorded under the name itself.
		if agree > 0 && agree >= differ || agree+differ == 0 && p.origins[given].matches(o) {
			n++
		}
	}
	return n
}

// setSize records how many nodes a cluster has.
func (p *clusterPin) setSize(o origin, nodes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sizes[o] = nodes
}

// mayChange reports whether the provisional pin could still change once the pending servers have
// responded.
func (p *clusterPin) mayChange(pending int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for server, o := range p.origins {
		if p.servers.isGiven(server) && !o.matches(p.origin) {
			pending++
		}
	}
	return !p.settled && p.origin.cluster != "" && pending > p.votesLocked(p.origin)
}

func (p *clusterPin) isSettled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.settled || p.servers.isSingle()
}

// searchEnded records the end of a search, which settles the pin if any server has named a cluster.
func (p *clusterPin) searchEnded() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.settled = p.settled || p.origin.cluster != ""
}

// clusterID returns the ID of the pinned cluster, or "" while it is unknown.
func (p *clusterPin) clusterID() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.required, p.origin.cluster)
}
