package httpapi

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"leasehold/cluster"
	"leasehold/httpapi/internal/browser"
	"leasehold/httpapi/wire"
	"leasehold/internal/utf8text"
)

// checkHost refuses a request that has reached a node without API keys under a name that the operator has
// not chosen. API keys protect a node better, because a stranger or a foreign page has no key.
func (s *Server) checkHost(r *http.Request) error {
	if s.keys != nil {
		return nil
	}
	if host := r.Header.Get(browser.PublishedHeader); host != "" {
		return fmt.Errorf("%w: this node has no API keys, so a gateway must not publish it as %s; use the name localhost and a gateway without --allow-host, or start the nodes with --keys, or let everyone in by starting the gateway with --allow-host %[2]s --insecure", errForbidden, utf8text.Clip(host))
	}
	host := utf8text.Clip(browser.UnknownHost(r, s.insecure, s.hostNames))
	switch {
	case host == "":
		return nil
	case !s.insecure:
		return fmt.Errorf("%w: this node has no API keys, so it does not serve the host name %s; use its address %s, or start the nodes with --keys, or let everyone in by starting them with --insecure", errForbidden, host, s.address())
	case isFromPage(r):
		return fmt.Errorf("%w: a web page sent this request to the host name %s, which does not belong to any member; open the node by its address, or start the nodes with --keys", errForbidden, host)
	}
	return nil // a node has no --allow-host, so --insecure lets programs use any name
}

// isFromPage reports whether a browser has marked a request as coming from a page. Over plain HTTP, a browser
// marks every write, but not a page's reads from its own origin.
//
// The scripts of the web UI do not count, because they are public. A browser marks the request for a script
// but not the request for its page, which would stay blank without an explanation.
func isFromPage(r *http.Request) bool {
	isMarked := r.Header.Get("Sec-Fetch-Site") != "" || r.Header.Get("Origin") != ""
	isScript := r.Method == http.MethodGet && strings.HasPrefix(r.URL.EscapedPath(), "/web/")
	return isMarked && !isScript
}

// hostNames returns the hosts of this node and of all members.
func (s *Server) hostNames() (names []string) {
	for _, address := range s.addresses() {
		if host, _, err := net.SplitHostPort(address); err == nil {
			names = append(names, host)
		}
	}
	return names
}

// addresses returns the addresses of this node and of all members.
func (s *Server) addresses() []string {
	list := []string{s.address()}
	for _, p := range s.knownMembers() {
		list = append(list, p.Address)
	}
	return list
}

// knownMembers returns the members. While the cluster is still forming, the initial members count
// as the members.
func (s *Server) knownMembers() []cluster.Peer {
	var peers []cluster.Peer
	for _, m := range s.backend.Members().Members {
		peers = append(peers, m.Peer)
	}
	if len(peers) == 0 {
		return s.initialMembers
	}
	return peers
}

// hasMemberOrigin reports whether the request comes from a web UI that a member of the cluster has
// served. The web UI sends requests to all nodes, so that it keeps working when the node that
// served it fails.
func (s *Server) hasMemberOrigin(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	return origin != "" && slices.ContainsFunc(s.addresses(), func(address string) bool {
		return strings.EqualFold(origin, originOf(s.scheme, address))
	})
}

// originOf returns the origin of an address as browsers write it, without the default port.
func originOf(scheme, address string) string {
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[scheme]
	return scheme + "://" + strings.TrimSuffix(address, defaultPort)
}

// allowMemberOrigins sets the CORS headers that let the web UI of any member read the response. If
// the request is a CORS preflight from such a page, allowMemberOrigins responds to it and returns
// true.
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
