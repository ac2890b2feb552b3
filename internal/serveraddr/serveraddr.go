// Package serveraddr parses the addresses of servers that users give to the Go client, the commands
// and the gateway. It also decides which of these servers use TLS.
package serveraddr

import (
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"leasehold/internal/redact"
	"leasehold/internal/utf8text"
)

// MemberPrefix is the path at which a gateway serves one member. The member's ID follows it.
const MemberPrefix = "/nodes/"

var validPath = regexp.MustCompile(`^(` + MemberPrefix + `[^/@]+)?/*$`)

// Server is the parsed address of a node or a gateway.
type Server struct {
	Scheme      string // "http" or "https"
	SchemeGiven bool   // the user wrote the scheme, so it is not a default
	Address     string // host:port, in the form in which nodes name each other
	Path        string // empty, or the escaped path of one member at a gateway
}

// URL returns the base URL of the server, which has no trailing slash.
func (s Server) URL() string { return s.Scheme + "://" + EscapeZone(s.Address) + s.Path }

// EscapeZone escapes the % before the zone of an IPv6 address, as a URL requires.
func EscapeZone(address string) string { return strings.Replace(address, "%", "%25", 1) }

// List is a parsed list of the servers of one cluster.
type List struct {
	Servers []Server
	// Scheme is the scheme of any server that is known only as host:port. Either all nodes of a cluster
	// use TLS or none does, so it is https if there is a CA, or if the first server uses TLS.
	Scheme string
}

// ParseList parses the servers of one cluster.
func ParseList(texts []string, hasCA bool) (List, error) {
	list := List{Scheme: "http"}
	if hasCA {
		list.Scheme = "https"
	}
	for i, text := range texts {
		server, err := Parse(text, list.Scheme)
		if err != nil {
			return List{}, err
		}
		if i == 0 && server.Scheme == "https" {
			list.Scheme = "https"
		}
		list.Servers = append(list.Servers, server)
	}
	return list, nil
}

// Parse parses the address of one server. Its errors show no key or password that the text contains.
func Parse(text, defaultScheme string) (Server, error) {
	bad := func(why string) (Server, error) {
		return Server{}, fmt.Errorf("server %q: %s; use the form host:port, http://host:port or https://host:port", redact.Address(text), why)
	}
	rawURL, err := utf8text.Value(text) // it may come from a file or a variable
	if err != nil {
		return bad("the address " + err.Error())
	}
	schemeGiven := strings.Contains(rawURL, "://")
	if !schemeGiven {
		rawURL = defaultScheme + "://" + rawURL
	}
	if !strings.Contains(rawURL, "%25") || strings.Contains(rawURL, "%25]") {
		rawURL = EscapeZone(rawURL) // the zone is written as for "serve --address", not as in a URL
	}
	u, err := url.Parse(rawURL)
	switch {
	case err != nil:
		return bad("invalid address")
	case u.Scheme != "http" && u.Scheme != "https":
		return bad("unsupported scheme " + u.Scheme)
	case u.User != nil || !validPath.MatchString(u.Path) || u.RawQuery != "" || u.Fragment != "":
		return bad("the address has more than a host and a port")
	}
	host, port, err := net.SplitHostPort(u.Host)
	if err != nil || host == "" || port == "" {
		return bad("host or port is missing")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return bad("the port is not a number from 1 to 65535")
	}
	return Server{Scheme: u.Scheme, SchemeGiven: schemeGiven, Address: u.Host, Path: strings.TrimRight(u.EscapedPath(), "/")}, nil
}
