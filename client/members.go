package client

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"leasehold/httpapi/wire"
)

// All members may be replaced while a client runs, so it learns them from the header of each
// response; docs/use/write-a-client.md has the rules. Responses may arrive out of order, or from a
// node that lags. The latest to arrive counts, and the next response corrects it.
const (
	membersHeader = "X-Leasehold-Members"
	// maxQuiet is the longest time without a request while the client holds a lease or watches.
	// It exceeds the time between two renewals of the default TTL.
	maxQuiet = 5 * time.Second
)

// learnMembers takes the members from a response of the pinned cluster.
func (api *API) learnMembers(server string, res response) {
	s, hasClient := api.servers, api.background != nil
	staysWithGiven := s.onlyGiven || !hasClient && s.isSingle()
	if res.members == "" || res.gateway || staysWithGiven {
		return
	}
	previous := s.noteAnnounced(res.members)
	if previous == "" {
		api.quiet.Store(time.AfterFunc(maxQuiet, api.pollMembers))
		return // until the members change, the given servers and discoverMembers are enough
	}
	if previous == res.members || api.adoptMembers(server, res) {
		return
	}
	// Behind a load balancer, the members may be unreachable, and would then delay every failover.
	scheme, _, _ := strings.Cut(server, ":")
	var members []string
	for address := range strings.SplitSeq(res.members, ",") {
		members = append(members, baseURL(scheme, address))
	}
	go api.readMembers(members)
}

// noteAnnounced records a value of membersHeader, and returns the previous value.
func (s *serverList) noteAnnounced(members string) (previous string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous, s.announced = s.announced, members
	return previous
}

// adoptMembers starts to use the members in a response, if a member has sent it from its own address.
func (api *API) adoptMembers(server string, res response) (adopted bool) {
	addresses := strings.Split(res.members, ",")
	if res.gateway || !slices.Contains(addresses, host(server)) {
		return false
	}
	api.servers.setMembers(server, addresses)
	api.servers.noteAnnounced(res.members)
	api.prefetch(api.servers.all()) // a failover must not wait for a slow name server
	return true
}

// pollMembers runs when the client has sent no request for maxQuiet. Its own requests restart that timer.
func (api *API) pollMembers() {
	if api.watches.Load() > 0 || len(api.tracker.names("")) > 0 {
		api.readMembers(api.servers.order())
	}
}

// readMembers asks one server after another, until a server names the members.
func (api *API) readMembers(servers []string) {
	api.mu.Lock()
	shared := api.shared
	api.mu.Unlock()
	r := clusterRequest()
	for _, server := range servers {
		if api.closed.Load() {
			return
		}
		ctx, cancel := context.WithTimeout(shared, healthTimeout)
		o := api.roundTrip(ctx, server, server+r.path, r) // exchange might move to another cluster
		cancel()
		if o.members != "" && api.pin.refusal(server, o.origin) == nil {
			if !api.adoptMembers(server, o.response) {
				api.learnMembers(server, o.response)
			}
			return
		}
	}
}

const (
	// discoveryInterval is how often a familiar leader is asked for the members. discoveryDelay is
	// the time before the first request, and the minimum between any two requests. Short-lived
	// clients rarely need the members.
	discoveryInterval = time.Minute
	discoveryDelay    = time.Second
)

// discoverMembers requests the members from a leader that has just responded, if a refresh is due.
// That also works with a gateway, and with an older node, which does not send membersHeader.
func (api *API) discoverMembers(leader string) {
	if api.background == nil || !api.servers.shouldRefreshMembers(leader) || !api.background.enter() {
		return
	}
	go func() {
		defer api.background.leave()
		if cluster, err := sendOnce[wire.Cluster](api.background.ctx, api, leader, clusterRequest(), api.attemptTimeout); err == nil {
			var addresses []string
			for _, m := range cluster.Members {
				addresses = append(addresses, m.Address)
			}
			api.servers.setMembers(leader, addresses)
			api.prefetch(api.servers.all())
		}
	}()
}

// shouldRefreshMembers reports whether to request the members from a leader. Only one of several
// concurrent callers gets true.
func (s *serverList) shouldRefreshMembers(leader string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	since := time.Since(s.discoveredAt)
	// An ordinary failover causes no request, because the whole fleet would send it at the worst moment.
	isFamiliar := leader == s.discoveredFrom || s.discoveredFrom != "" && slices.Contains(s.ranked, leader)
	if s.onlyGiven || since < discoveryDelay || isFamiliar && since < discoveryInterval {
		return false
	}
	s.discoveredAt, s.discoveredFrom = time.Now(), leader
	return true
}

// setMembers appends new members to the known servers, and drops discovered servers that are no
// longer members.
func (s *serverList) setMembers(from string, members []string) {
	base, err := url.Parse(from)
	if err != nil || len(members) == 0 {
		return
	}
	var addresses []string
	for _, member := range members {
		if _, routed := s.routeTo(member); !routed {
			addresses = append(addresses, baseURL(base.Scheme, member))
		}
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
