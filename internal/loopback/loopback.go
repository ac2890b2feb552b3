// Package loopback recognizes the addresses whose traffic stays on this machine, and so needs no TLS.
package loopback

import (
	"net"
	"net/netip"
	"strings"
)

// Is reports whether the host of a host:port address is localhost or a loopback IP address. No other
// name counts, because its IP addresses may change.
func Is(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip, _ := netip.ParseAddr(host)
	return ip.IsLoopback() || strings.EqualFold(host, "localhost")
}
