package browser

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// PublishedHeader marks a request that a gateway has received under a published name, which is the header's
// value. A node without API keys refuses such a request.
const PublishedHeader = "X-Leasehold-Published"

// containerHosts are the names by which a container reaches its host.
var containerHosts = []string{
	"host.docker.internal", "gateway.docker.internal", "host.containers.internal", "host.k3d.internal",
	"host.lima.internal", "host.minikube.internal", "host.orb.internal", "host.rancher-desktop.internal",
}

// UnknownHost returns the host of a request if a cluster without API keys must not be served at that host.
// Otherwise it returns "".
//
// A server knows the names that lead only to its own machine, and ownNames. Any other host shows that a proxy
// publishes the server, or that a page uses DNS rebinding: the owner of evil.example points that name at
// 127.0.0.1, and the browser then lets the pages of that site read from the server.
//
// An insecure server is meant to be reached from other machines. It also knows all IP addresses and all
// names without a dot, because nobody can register those on the Internet.
func UnknownHost(r *http.Request, insecure bool, ownNames func() []string) string {
	host := (&url.URL{Host: r.Host}).Hostname()
	name := canonical(host)
	ip, _ := netip.ParseAddr(name)
	switch {
	case name == "": // HTTP/1.0 needs no Host header
	case ip.IsLoopback(), ip.IsUnspecified():
	case name == "localhost", strings.HasSuffix(name, ".localhost"):
	case slices.Contains(containerHosts, name):
	case insecure && (ip.IsValid() || !strings.Contains(host, ".")):
	case slices.ContainsFunc(ownNames(), func(own string) bool { return canonical(own) == name }):
	default:
		return host
	}
	return ""
}

// canonical returns the same text for all spellings of a host name.
func canonical(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }
