package httpapi

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"leasehold/httpapi/wire"
	"leasehold/utf8text"
)

// checkHost refuses a browser that reached this node under a name which is not its own. A
// page of evil.example may have that name pointed at 127.0.0.1, and is of the same origin as
// this node then. Keys are a better guard: such a page has none.
func (s *Server) checkHost(r *http.Request) error {
	if s.keys != nil || r.Header.Get("Sec-Fetch-Site") == "" && r.Header.Get("Origin") == "" {
		return nil
	}
	host := (&url.URL{Host: r.Host}).Hostname()
	if net.ParseIP(host) != nil || strings.EqualFold(host, "localhost") {
		return nil
	}
	for _, address := range s.addresses() {
		if own, _, err := net.SplitHostPort(address); err == nil && strings.EqualFold(own, host) {
			return nil
		}
	}
	return fmt.Errorf("%w: a web page sent this request to the host name %s, which does not belong to any member; open the node by its address, or start the nodes with --keys", errForbidden, utf8text.Clip(host))
}

// addresses of this node and of all members: while the cluster forms, of those that it begins with.
func (s *Server) addresses() []string {
	list := []string{s.backend.Status().Address}
	members := s.backend.Members().Members
	for _, m := range members {
		list = append(list, m.Address)
	}
	if len(members) == 0 {
		for _, p := range s.initialMembers {
			list = append(list, p.Address)
		}
	}
	return list
}

// hasMemberOrigin reports whether a page asks that a member of the cluster has served. Such a
// page talks to all nodes, so that it outlives the one that it came from.
func (s *Server) hasMemberOrigin(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	return origin != "" && slices.ContainsFunc(s.addresses(), func(address string) bool {
		return strings.EqualFold(origin, originOf(s.scheme, address))
	})
}

// originOf writes an address as browsers do: without the port that goes without saying.
func originOf(scheme, address string) string {
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[scheme]
	return scheme + "://" + strings.TrimSuffix(address, defaultPort)
}

// allowMemberOrigins lets pages of members read the answer. It reports whether the request was
// only the question, which browsers ask first, whether they may send another one.
func (s *Server) allowMemberOrigins(w http.ResponseWriter, r *http.Request) (handled bool) {
	if !s.hasMemberOrigin(r) {
		return false
	}
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	h.Set("Access-Control-Expose-Headers", "Date")
	h.Set("Vary", "Origin")
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" {
		return false
	}
	h.Set("Access-Control-Allow-Methods", "GET, POST, PUT, DELETE")
	h.Set("Access-Control-Allow-Headers", "Content-Type, "+wire.KeyHeader)
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return true
}
