package client

import (
	"errors"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"leasehold/internal/serveraddr"
)

// serverList holds the servers that the client knows, and which of them it believes to be the
// leader.
type serverList struct {
	given     []string // base URLs from Config.Servers; never changes
	scheme    string   // URL scheme for a server that is known only as host:port
	onlyGiven bool     // discovery is off
	onlyHTTPS bool     // every given server uses TLS
	routes    sync.Map // from the address of a member to its route; see gateway.go
	namedBy   sync.Map // from an address that a status or a list of members has named to the cluster that named it

	mu sync.Mutex // guards the fields below
	// split has, for each given server, the servers that it stands for: itself, or one for each IP
	// address of its name.
	split map[string][]string
	// ranked holds the given servers and the spares, in the order in which to contact them. A server
	// that fails moves to the end, so that a silent server does not delay every call.
	ranked     []string
	members    string            // the latest list of members, in the format of membersHeader
	spares     map[string]*spare // the members that are not given; see spares.go
	servedLast string            // the server that has sent the latest success, unless it has failed since
	// discoveredAt is when the members were last announced or requested, and discoveredFrom is the
	// server that was involved.
	discoveredAt   time.Time
	discoveredFrom string
	// leader is the base URL of the server that last responded as the leader, or that another
	// server named as the leader. It is empty while unknown, and need not be a given server.
	leader       string
	respondedAt  time.Time     // when a leader last responded
	respondedBy  string        // the leader that responded at that time
	responseTime time.Duration // how long that response took
	// newLeader is closed and replaced when a server other than respondedBy responds as the leader.
	newLeader chan struct{}
}

func newServerList(given serveraddr.List, onlyGiven bool) *serverList {
	s := &serverList{
		scheme: given.Scheme, onlyGiven: onlyGiven, onlyHTTPS: true,
		split: make(map[string][]string), discoveredAt: time.Now(), newLeader: make(chan struct{}),
	}
	for _, server := range given.Servers {
		base := server.URL()
		if !slices.Contains(s.given, base) {
			s.given = append(s.given, base)
			s.split[base] = []string{base}
			s.onlyHTTPS = s.onlyHTTPS && isHTTPS(base)
		}
	}
	s.ranked = slices.Clone(s.given)
	return s
}

var (
	errNotGiven  = errors.New("discovery is off, and the address is not one of the configured servers")
	errPlaintext = errors.New("the key would be sent without TLS")
)

// checkServer returns an error if a request must not be sent to the server.
func (s *serverList) checkServer(server string, hasKey bool) error {
	gateway, _, _ := strings.Cut(server, memberPrefix)
	switch {
	case s.onlyGiven && !s.isGiven(server) && !s.isGiven(gateway):
		return errNotGiven
	case hasKey && s.onlyHTTPS && !isHTTPS(server):
		return errPlaintext
	}
	return nil
}

// checkRedirect returns an error if a redirect must not be followed.
func (s *serverList) checkRedirect(from, to, key string) error {
	if key != "" && isHTTPS(from) && !isHTTPS(to) {
		return errPlaintext
	}
	return s.checkServer(to, key != "")
}

func (s *serverList) isGiven(server string) bool { return slices.Contains(s.given, withoutIP(server)) }

// setIPs records the IP addresses of a name. Servers that remain keep their rank.
func (s *serverList) setIPs(name string, ips []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, given := range s.given {
		if hostname(given) != name {
			continue
		}
		now := splitByIP(given, ips)
		s.split[given] = now
		fromName := func(server string) bool { return withoutIP(server) == given }
		added := slices.DeleteFunc(slices.Clone(now), func(server string) bool { return slices.Contains(s.ranked, server) })
		s.ranked = slices.Insert(s.ranked, slices.IndexFunc(s.ranked, fromName), added...)
		s.ranked = slices.DeleteFunc(s.ranked, func(server string) bool { return fromName(server) && !slices.Contains(now, server) })
	}
}

// expand returns the servers that a given server stands for.
func (s *serverList) expand(given string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.split[given]
}

// isSingle reports whether Config.Servers has only one entry, and that entry stands for only one
// machine.
func (s *serverList) isSingle() bool { return len(s.given) == 1 && len(s.expand(s.given[0])) == 1 }

// order returns the servers in use, in the order in which to contact them, with the leader first.
func (s *serverList) order() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	order := make([]string, 0, len(s.ranked)+1)
	if s.leader != "" {
		order = append(order, s.leader)
	}
	for _, server := range s.ranked {
		if server != s.leader && s.usesLocked(server) {
			order = append(order, server)
		}
	}
	return order
}

// all returns the given servers, followed by the spares in use.
func (s *serverList) all() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []string
	for _, given := range s.given {
		all = append(all, s.split[given]...)
	}
	for _, server := range s.ranked {
		if !slices.Contains(all, server) && s.usesLocked(server) {
			all = append(all, server)
		}
	}
	return all
}

// known returns all servers, including the spares that are not in use.
func (s *serverList) known() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leader == "" || slices.Contains(s.ranked, s.leader) {
		return slices.Clone(s.ranked)
	}
	return append([]string{s.leader}, s.ranked...)
}

func (s *serverList) currentLeader() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leader
}

// setLeader records that another server has named this server as the leader.
func (s *serverList) setLeader(server string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leader = server
}

// leaderResponded records that the server has served a request that only a leader can serve.
func (s *serverList) leaderResponded(server string, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leader, s.respondedAt, s.responseTime = server, time.Now(), took
	if server != s.respondedBy {
		close(s.newLeader)
		s.respondedBy, s.newLeader = server, make(chan struct{})
	}
}

// recentResponseTime returns how long the leader took for its latest response, or 0 if that was long ago.
func (s *serverList) recentResponseTime() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.respondedAt) > 10*time.Second {
		return 0
	}
	return s.responseTime
}

// nextLeader returns a channel that is closed when a new leader has responded to a call.
func (s *serverList) nextLeader() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newLeader
}

// respondedWithin reports whether the leader has responded within d.
func (s *serverList) respondedWithin(d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leader != "" && !s.respondedAt.IsZero() && time.Since(s.respondedAt) < d
}

// failed moves a server to the end of the order, and forgets that it is the leader. If another call
// has learned of a different leader in the meantime, that leader is kept.
func (s *serverList) failed(server string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failedLocked(server)
}

func (s *serverList) failedLocked(server string) {
	if s.leader == server {
		s.leader = ""
	}
	if s.servedLast == server {
		s.servedLast = ""
	}
	if i := slices.Index(s.ranked, server); i >= 0 {
		s.ranked = append(slices.Delete(s.ranked, i, i+1), server)
	}
}

// forgetLeader is called after the client has moved to another cluster, whose leader and members
// are unknown.
func (s *serverList) forgetLeader() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leader, s.servedLast, s.discoveredFrom = "", "", ""
}

// A server is identified by its base URL, which has no trailing slash. If a given name has several
// IP addresses, each address is a separate server, and its base URL carries the address in the user
// part: https://10.0.0.2@all.example:8001. [API.httpClientFor] removes that part and returns a
// client that connects to the address, so TLS and the Host header still use the name.

// baseURL returns the base URL of a node's host:port.
func baseURL(scheme, address string) string {
	return serveraddr.Server{Scheme: scheme, Address: address}.URL()
}

// withIP returns the server at one IP address of its name.
func withIP(server, ip string) string {
	return strings.Replace(server, "://", "://"+url.User(ip).String()+"@", 1)
}

// withoutIP undoes withIP. It returns the URL that callers see.
func withoutIP(server string) string {
	before, name, found := strings.Cut(server, "@")
	if !found {
		return server
	}
	scheme, _, _ := strings.Cut(before, "://")
	return scheme + "://" + name
}

// hostname returns the host of a server without its port.
func hostname(server string) string {
	u, err := url.Parse(server)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// host describes a server in a message: "n1:8001", "gateway:8100/nodes/n1", or "all.example:8001 (10.0.0.2)".
func host(server string) string {
	u, err := url.Parse(server)
	switch {
	case err != nil:
		return server
	case u.User != nil:
		return u.Host + u.Path + " (" + u.User.Username() + ")"
	}
	return u.Host + u.Path
}

func isHTTPS(server string) bool { return strings.HasPrefix(server, "https:") }

// splitByIP returns one server for each IP address of a name, or the server itself if the
// addresses belong to one host.
func splitByIP(server string, ips []string) []string {
	if isOneHost(ips) {
		return []string{server}
	}
	var all []string
	for _, ip := range ips {
		if one := withIP(server, ip); !slices.Contains(all, one) {
			all = append(all, one)
		}
	}
	return all
}
