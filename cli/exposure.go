package cli

import (
	"fmt"
	"net"
	"slices"
	"strings"
)

// exposure says who can reach the node and may do too much; empty if nobody, or if that is
// meant.
func (f serveFlags) exposure() string {
	if f.insecure || isLoopback(f.address) && (f.bind == "" || isLoopback(f.bind)) {
		return ""
	}
	const tls = "--tls-cert, --tls-key and --tls-ca"
	reached := f.address + " can be reached by others, and "
	switch {
	case f.keys == "" && f.tls.Cert == "":
		return reached + "whoever reaches it may do everything: give " + tls + ", and --keys"
	case f.keys == "":
		return reached + "whoever reaches it may do everything: give --keys"
	case f.tls.Cert == "":
		return reached + "whoever can read the traffic or the keys file can act as a node and do everything: give " + tls
	}
	return ""
}

// isLoopback reports whether only this machine reaches an address. Names other than
// localhost are not looked up: what they mean may change.
func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return err == nil && (strings.EqualFold(host, "localhost") || ip != nil && ip.IsLoopback())
}

// guardRemarks says of the nodes that answer which can be reached by whom they should not, and
// which have another file of keys than the first: after a change of leader clients could be
// locked out.
func guardRemarks(nodes []node) (remarks []string) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n node) bool { return n.err != nil })
	name := func(n node) string {
		if n.status.Keys == "" {
			return "no file of keys"
		}
		return "the keys " + n.status.Keys
	}
	for _, n := range nodes {
		if n.status.Warning != "" {
			remarks = append(remarks, n.ID+": "+n.status.Warning)
		}
		if n.status.Keys != nodes[0].status.Keys {
			remarks = append(remarks, fmt.Sprintf("%s has %s, %s has %s: give every node the same file (--keys), or clients may be locked out when another node leads, and without TLS Raft connections need no credential",
				nodes[0].ID, name(nodes[0]), n.ID, name(n)))
		}
	}
	return remarks
}
