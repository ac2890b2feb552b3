package cli

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"leasehold/transport"
)

// bindWarning returns a warning if the node's host name has made it listen on a loopback address,
// although it has peers on other machines. Debian and Ubuntu map the host name to 127.0.1.1.
func (f serveFlags) bindWarning(ctx context.Context, bound string, names transport.Resolver) string {
	if f.bind != "" || isLoopback(f.address) || !isLoopback(bound) {
		return ""
	}
	peers := slices.Clone(f.join)
	for _, p := range f.members {
		peers = append(peers, p.Address)
	}
	for _, peer := range peers {
		host, _, _ := net.SplitHostPort(peer) // the flags have been checked
		ips, _ := names.LookupHost(ctx, host)
		isRemote := func(ip string) bool {
			a, err := netip.ParseAddr(ip)
			return err == nil && !a.IsLoopback()
		}
		if peer != f.address && slices.ContainsFunc(ips, isRemote) {
			_, port, _ := net.SplitHostPort(f.address)
			return fmt.Sprintf("this node listens on %s, because this machine resolves %s to a loopback address, so %s cannot reach it; restart it with --bind 0.0.0.0:%s",
				bound, f.address, peer, port)
		}
	}
	return ""
}
