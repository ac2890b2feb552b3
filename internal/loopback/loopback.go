// Package loopback recognizes the addresses whose traffic stays on this machine, and so needs no TLS.
package loopback

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Is reports whether the host of a host:port address is localhost or a loopback IP address. No other
// name counts, because its IP addresses may change.
func Is(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return isHost(host)
}

func isHost(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return ip.IsLoopback() || strings.EqualFold(host, "localhost")
}

// If /etc/hosts lacks localhost, a name server may resolve that name to another machine. Whoever relies on
// [Is] must therefore connect through [Restrict] or a [Dialer].
var errElsewhere = errors.New("localhost does not resolve to a loopback address; use 127.0.0.1")

// Restrict returns those IP addresses of a host to which a connection may be made.
func Restrict(host string, ips []string) ([]string, error) {
	if !isHost(host) {
		return ips, nil
	}
	ips = slices.DeleteFunc(slices.Clone(ips), func(ip string) bool { return !isHost(ip) })
	if len(ips) == 0 {
		return nil, errElsewhere
	}
	return ips, nil
}

// Dialer is like a [net.Dialer], but localhost leads only to loopback addresses.
type Dialer struct{ Timeout time.Duration }

// DialContext connects to an address.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	check := func(_, resolved string, _ syscall.RawConn) error { return checkResolved(address, resolved) }
	dialer := net.Dialer{Timeout: d.Timeout, Control: check}
	return dialer.DialContext(ctx, network, address)
}

func checkResolved(address, resolved string) error {
	if Is(address) && !Is(resolved) {
		return errElsewhere
	}
	return nil
}
