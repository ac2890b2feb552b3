package client

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"leasehold/httpapi/wire"
)

// All members may be replaced while a client runs, so it learns them from the header of each
// response; docs/use/write-a-client.md has the rules. Behind a load balancer, an announced address
// may be unreachable or belong to a stranger. It therefore gets only probes, without the API key,
// until it has responded as a node of the pinned cluster.
//
//	announced ── a probe succeeds ──▶ in serverList.ranked ── no longer announced ──▶ forgotten
//
// Only a response starts probes, so an idle client sends none. These races are possible:
//
//   - A response is late, or comes from a node that lags. The next response corrects the list.
//   - A member leaves during its probe, or two probes of a member overlap. addMember checks both.
const (
	membersHeader = "X-Leasehold-Members"
	// maxQuiet is the longest time without a request while the client holds a lease or watches.
	// It exceeds the time between two renewals of the default TTL.
	maxQuiet = 5 * time.Second
)

// announcement is what the client knows from membersHeader.
type announcement struct {
	header     string // the latest value
	addresses  []string
	hasChanged bool          // an earlier response had a different value
	probedAt   time.Time     // when the latest probes began
	pause      time.Duration // until the next probes; it doubles while a member is unknown
}

// learnMembers takes the members from a response of the pinned cluster.
func (api *API) learnMembers(server string, res response) {
	s, hasClient := api.servers, api.background != nil
	staysWithGiven := s.onlyGiven || !hasClient && s.isSingle()
	if res.members == "" || res.gateway || staysWithGiven {
		return
	}
	if isFirst := s.noteAnnounced(res.members); isFirst {
		api.quiet.Store(time.AfterFunc(maxQuiet, api.pollMembers))
	}
	for _, member := range s.membersToProbe(server) {
		go api.probeMember(api.sharedContext(), member)
	}
}

// noteAnnounced records a value of membersHeader, and forgets the members that have left.
func (s *serverList) noteAnnounced(header string) (isFirst bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := &s.announced
	if header == a.header {
		return false
	}
	addresses := strings.Split(header, ",")
	s.ranked = slices.DeleteFunc(s.ranked, func(server string) bool {
		hasLeft := slices.Contains(a.addresses, host(server)) && !slices.Contains(addresses, host(server))
		return hasLeft && !s.isGiven(server)
	})
	if isFirst = a.header == ""; isFirst {
		a.probedAt = time.Now() // short-lived clients rarely need the members
	}
	a.header, a.addresses, a.hasChanged, a.pause = header, addresses, !isFirst, discoveryDelay
	return isFirst
}

// membersToProbe returns the announced members that are still unknown, or nil during a pause.
func (s *serverList) membersToProbe(source string) (members []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := &s.announced
	if time.Since(a.probedAt) < a.pause {
		return nil
	}
	if !a.hasChanged && !slices.Contains(a.addresses, host(source)) {
		return nil // a load balancer is enough until the members change
	}
	scheme, _, _ := strings.Cut(source, ":")
	for _, address := range a.addresses {
		member := baseURL(scheme, address)
		if _, routed := s.routeTo(address); !routed && !s.isGiven(member) && !slices.Contains(s.ranked, member) {
			members = append(members, member)
		}
	}
	if len(members) > 0 {
		a.probedAt, a.pause = time.Now(), min(2*a.pause, discoveryInterval)
	}
	return members
}

// probeMember starts to use a member if it serves the pinned cluster. A refusal, such as tls_required,
// also names the cluster, and does not count.
func (api *API) probeMember(ctx context.Context, member string) {
	r := get("/livez", nil)
	r.withoutKey = true
	if res := api.ask(ctx, member, r, probeTimeout); res.status == http.StatusOK && res.origin.cluster != "" {
		api.servers.addMember(member)
	}
}

func (s *serverList) addMember(member string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.announced.addresses, host(member)) && !slices.Contains(s.ranked, member) {
		s.ranked = append(s.ranked, member)
	}
}

// pollMembers asks one server after another, until a server names the members. It runs when the client
// has sent no request for maxQuiet. Its own requests restart that timer.
func (api *API) pollMembers() {
	if api.watches.Load() == 0 && len(api.tracker.names("")) == 0 {
		return
	}
	ctx := api.sharedContext()
	for _, server := range api.servers.order() {
		if res := api.ask(ctx, server, clusterRequest(), healthTimeout); res.members != "" {
			api.learnMembers(server, res)
			return
		}
	}
}

// ask returns a server's response, or a zero value if the server fails or belongs to another cluster.
// Unlike exchange, it never moves the client to that cluster.
func (api *API) ask(ctx context.Context, server string, r request, timeout time.Duration) response {
	if api.closed.Load() {
		return response{}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	o := api.roundTrip(ctx, server, server+r.path, r)
	if api.pin.refusal(server, o.origin) != nil {
		return response{}
	}
	return o.response
}

func (api *API) sharedContext() context.Context {
	api.mu.Lock()
	defer api.mu.Unlock()
	return api.shared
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
			api.servers.setMembers(leader, cluster.Members)
			api.prefetch(api.servers.all()) // a failover must not wait for a slow name server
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
func (s *serverList) setMembers(from string, members []wire.Member) {
	base, err := url.Parse(from)
	if err != nil || len(members) == 0 {
		return
	}
	var addresses []string
	for _, member := range members {
		if _, routed := s.routeTo(member.Address); !routed {
			addresses = append(addresses, baseURL(base.Scheme, member.Address))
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
