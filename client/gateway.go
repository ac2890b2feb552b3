package client

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"leasehold/httpapi/wire"
	"leasehold/internal/serveraddr"
)

// A gateway ("leasehold gateway") brings each request to the leader, or to the member that its path names.
// Its responses contain the members' own addresses, which may be unreachable from here or belong to
// another cluster. The client therefore never contacts an address that a gateway has named.
const (
	gatewayHeader = "X-Leasehold-Gateway"
	memberPrefix  = serveraddr.MemberPrefix
)

// route says that a member is reached through a gateway.
type route struct{ gateway, id string }

// noteNamed records the members in a response to /v1/status or /v1/cluster. A member that a gateway names
// is reached through that gateway, unless the user has configured the address of that member.
func (s *serverList) noteNamed(server string, res response) {
	var named struct {
		wire.Node
		Leader         wire.Node
		Peers, Members []wire.Node
	}
	_ = json.Unmarshal(res.body, &named) // the body may be anything
	for _, member := range slices.Concat(named.Peers, named.Members, []wire.Node{named.Node, named.Leader}) {
		isOtherServer := func(given string) bool { return host(given) == member.Address && given != withoutIP(server) }
		switch {
		case member.Address == "":
		case !res.gateway:
			s.namedBy.Store(member.Address, res.origin.cluster)
		case !slices.ContainsFunc(s.given, isOtherServer):
			s.routes.Store(member.Address, route{server, member.ID})
		}
	}
}

// belongsToCluster reports whether a server is given, is behind a given gateway, or was named by a node.
func (s *serverList) belongsToCluster(server string) bool {
	gateway, _, _ := strings.Cut(server, memberPrefix)
	_, isNamed := s.namedBy.Load(host(server))
	return isNamed || s.isGiven(server) || s.isGiven(gateway)
}

// routeTo returns the route to the member with this address, if a gateway has named that member.
func (s *serverList) routeTo(address string) (route, bool) {
	found, _ := s.routes.Load(address)
	r, ok := found.(route)
	return r, ok
}

// target returns the URL of the request at a server.
func (r request) target(server string) string {
	if r.member == "" {
		return server + r.path
	}
	gateway, _, _ := strings.Cut(server, memberPrefix)
	return gateway + memberPrefix + url.PathEscape(r.member) + r.path
}
