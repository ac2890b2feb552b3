package membership

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"leasehold/cluster/internal/replica"
	"leasehold/internal/utf8text"
)

// CheckID returns an error if id is not a valid node ID.
func CheckID(id string) error {
	if !utf8text.IsName(id) {
		return fmt.Errorf("invalid node ID %q: must be 1 to 64 characters from A-Z a-z 0-9 . _ -", id)
	}
	return nil
}

// CheckAddress returns nil if other nodes and clients could connect to the address. The parameter
// what names the address in the error.
func CheckAddress(what, address string) error {
	host, err := SplitAddress(what, address)
	if err != nil {
		return err
	}
	if len(host) > 253 || strings.ContainsFunc(host, func(r rune) bool { return !unicode.IsGraphic(r) || strings.ContainsRune(` "#/<>?@\`, r) }) {
		return fmt.Errorf("%s is %.300q, which has an invalid host", what, address)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return fmt.Errorf("%s is %q, which is a wildcard; give an address that others can connect to, and use --bind to listen on all interfaces", what, address)
	}
	return nil
}

// SplitAddress returns the host of a host:port address, and checks that the port is valid.
func SplitAddress(what, address string) (host string, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", fmt.Errorf("%s is %q, but must be HOST:PORT", what, address)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("%s is %q, but its port must be a number from 1 to 65535", what, address)
	}
	return host, nil
}

// FormatPeers formats a list of nodes in the syntax of --cluster, sorted by ID.
func FormatPeers(peers []replica.Peer) string {
	parts := make([]string, len(peers))
	for i, p := range sortedPeers(peers) {
		parts[i] = p.ID + "=" + p.Address
	}
	return strings.Join(parts, ",")
}

func sortedPeers(peers []replica.Peer) []replica.Peer {
	return slices.SortedFunc(slices.Values(peers), func(a, b replica.Peer) int { return cmp.Compare(a.ID, b.ID) })
}
