package client

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"leasehold/utf8text"
)

// A server is identified by its base URL, which has no trailing slash. If a given name has several
// IP addresses, each address is a server of its own, and its base URL carries the address in the
// user part: https://10.0.0.2@all.example:8001. [API.send] removes that part and connects to the
// address, so TLS and the Host header still use the name.

// parseServer returns the base URL of a server.
func parseServer(server, scheme string) (string, error) {
	bad := func(why string) (string, error) {
		return "", fmt.Errorf("server %q: %s; a server is written host:port, http://host:port or https://host:port", server, why)
	}
	text, err := utf8text.Value(server) // it may come from a file or a variable
	if err != nil {
		return bad("it " + err.Error())
	}
	if !strings.Contains(text, "://") {
		text = scheme + "://" + text
	}
	if !strings.Contains(text, "%25") || strings.Contains(text, "%25]") {
		text = escapeZone(text) // the zone is written as for "serve --address", not as in a URL
	}
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return bad("it cannot be read as an address")
	case u.Scheme != "http" && u.Scheme != "https":
		return bad("its scheme is " + u.Scheme)
	case u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return bad("it has more than a host and a port")
	}
	host, port, err := net.SplitHostPort(u.Host)
	if err != nil || host == "" || port == "" {
		return bad("host or port is missing")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return bad("the port is not a number from 1 to 65535")
	}
	return baseURL(u.Scheme, u.Host), nil
}

// baseURL returns the base URL of a node's host:port.
func baseURL(scheme, address string) string { return scheme + "://" + escapeZone(address) }

// escapeZone escapes the % before the zone of an IPv6 address, as a URL requires.
func escapeZone(address string) string { return strings.Replace(address, "%", "%25", 1) }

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

// host describes a server in a message: "n1:8001", or "all.example:8001 (10.0.0.2)".
func host(server string) string {
	u, err := url.Parse(server)
	switch {
	case err != nil:
		return server
	case u.User != nil:
		return u.Host + " (" + u.User.Username() + ")"
	}
	return u.Host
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
