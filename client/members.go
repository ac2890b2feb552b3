package client

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"leasehold/httpapi/wire"
)

// All members may be replaced while a client runs, so it learns them from the header of each response.
// That header may be missing behind a proxy, and the client then requests /v1/cluster.
// In both cases, the members become spares; see spares.go.
//
// A list may be outdated, because its response was late or came from a node that lags. The next list
// corrects it.
const (
	membersHeader = "X-Leasehold-Members"
	// maxQuiet is the longest time without a request while the client holds a lease or watches.
	// It exceeds the time between two renewals of the default TTL.
	maxQuiet = 5 * time.Second
	// discoveryInterval is how often a familiar server without the header is asked for the members.
	// discoveryDelay is the time before the first request, and the minimum between any two requests.
	// Short-lived clients rarely need the members.
	discoveryInterval = time.Minute
	discoveryDelay    = time.Second
)

// learnMembers takes the members from a response of the pinned cluster, or requests them if that is due.
func (api *API) learnMembers(server string, res response) {
	if api.servers.onlyGiven || res.gateway {
		return
	}
	// A proxy may drop the header that names the cluster.
	if res.origin.cluster == "" && (!api.servers.isGiven(server) || api.pin.provisionalID() == "") {
		return
	}
	api.quietOnce.Do(func() { api.quiet.Store(time.AfterFunc(maxQuiet, api.pollMembers)) })
	switch {
	case res.members != "":
		api.setMembers(server, res.members)
	case res.status == http.StatusOK && api.servers.shouldRequestMembers(server):
		go api.requestMembers(api.sharedContext(), server, api.attemptTimeout)
	}
}

// shouldRequestMembers reports whether to request the members from a server that has not announced them.
// Only one of several concurrent callers gets true.
func (s *serverList) shouldRequestMembers(server string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	since := time.Since(s.discoveredAt)
	// An ordinary failover causes no request, because the whole fleet would send it at the worst moment.
	isFamiliar := server == s.discoveredFrom || s.discoveredFrom != "" && slices.Contains(s.ranked, server)
	if since < discoveryDelay || isFamiliar && since < discoveryInterval {
		return false
	}
	s.discoveredAt, s.discoveredFrom = time.Now(), server
	return true
}

// pollMembers runs when the client has sent no request for maxQuiet. Its own requests restart that timer.
func (api *API) pollMembers() {
	if api.watches.Load() == 0 && len(api.tracker.names("")) == 0 {
		return
	}
	ctx := api.sharedContext()
	askInTurn := func(servers []string) bool {
		for _, server := range servers {
			if api.servers.uses(server) && api.requestMembers(ctx, server, healthTimeout) {
				return true
			}
			api.servers.failed(server)
		}
		return false
	}
	if servers := api.servers.order(); !askInTurn(servers) && api.awaitSpare(ctx, servers) {
		askInTurn(api.servers.order())
	}
}

// requestMembers asks a server for the members, and reports whether that server knows them.
func (api *API) requestMembers(ctx context.Context, server string, timeout time.Duration) bool {
	res := api.ask(ctx, server, clusterRequest(), timeout)
	if res.gateway || !api.pin.includes(res.origin) {
		return res.gateway
	}
	list := res.members
	if list == "" {
		list = listedMembers(res)
	}
	switch {
	case list != "":
		api.setMembers(server, list)
	case res.status == http.StatusOK:
		api.servers.requestMembersAgain()
	}
	return list != ""
}

// requestMembersAgain lets the next response without membersHeader cause another request for the members.
func (s *serverList) requestMembersAgain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.discoveredFrom = ""
}

// listedMembers returns the members in a response to /v1/cluster, in the format of membersHeader. It
// returns "" if the node may be outdated, because it knows no leader or is not in its own list.
func listedMembers(res response) string {
	var cluster wire.Cluster
	if json.Unmarshal(res.body, &cluster) != nil || cluster.Leader == nil {
		return ""
	}
	var addresses []string
	isListed := res.node == "" // a proxy may drop the header
	for _, member := range cluster.Members {
		addresses = append(addresses, member.Address)
		isListed = isListed || member.ID == res.node
	}
	if !isListed {
		return ""
	}
	return strings.Join(addresses, ",")
}

// setMembers records a list of members that a server has sent.
func (api *API) setMembers(server, list string) {
	added := api.servers.replaceSpares(server, list)
	api.prefetch(added) // a failover must not wait for a slow name server
}

// replaceSpares makes the members in a list the spares, and returns those that are new.
func (s *serverList) replaceSpares(source, list string) (added []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.discoveredAt, s.discoveredFrom = time.Now(), source
	if list == s.members {
		return nil
	}
	scheme, _, _ := strings.Cut(source, ":")
	spares := make(map[string]*spare)
	for address := range strings.SplitSeq(list, ",") {
		member := baseURL(scheme, address)
		if _, routed := s.routeTo(address); routed || s.isGiven(member) || spares[member] != nil {
			continue
		}
		if spares[member] = s.spares[member]; spares[member] == nil {
			spares[member] = new(spare)
			added = append(added, member)
		}
	}
	hasLeft := func(server string) bool { return !s.isGiven(server) && spares[server] == nil }
	s.members, s.spares = list, spares
	s.ranked = append(slices.DeleteFunc(s.ranked, hasLeft), added...)
	return added
}

// ask returns a server's response, or a zero value if the server fails. Unlike exchange, it never moves
// the client to another cluster.
func (api *API) ask(ctx context.Context, server string, r request, timeout time.Duration) response {
	if api.closed.Load() {
		return response{}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return api.roundTrip(ctx, server, server+r.path, r).response
}

func (api *API) sharedContext() context.Context {
	api.mu.Lock()
	defer api.mu.Unlock()
	return api.shared
}
