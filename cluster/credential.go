package cluster

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"leasehold/transport"
)

// A member receives all data and may come to lead, so whoever can act as a node needs no API key.
// A node that has keys therefore asks other nodes for a credential, which is derived from the keys
// file (keys.Ring.NodeCredential). Every node has that file already, so there is nothing to set up.
//
//   - A request to join or to move always needs the credential. Under TLS too, this keeps out a
//     node whose --keys was forgotten.
//   - A Raft connection needs it unless TLS has authenticated the peer, or a member is known to lack
//     it. Members must keep working together during an upgrade, and while the file is being changed.
//     A node learns what the members have from its own probes of their addresses, never from what a
//     dialer claims.
//   - A probe needs none, and never carries one. It reveals no leases, and nodes with different keys
//     must still notice each other (life.go).
//
// Without TLS the credential travels in plaintext, as the keys of clients do.

// credential returns what this node presents to others, or "" if it has no keys.
func (m *membership) credential() string {
	if keys := m.node.cfg.Keys; keys != nil {
		return keys().NodeCredential()
	}
	return ""
}

// checkCredential refuses a connection that needs the credential and does not have it.
func (m *membership) checkCredential(channel string, from transport.Hello) error {
	cfg := m.node.cfg
	if cfg.Keys == nil || channel == transport.ChannelProbe {
		return nil
	}
	ring := cfg.Keys()
	switch {
	case ring.IsNodeCredential(from.Credential):
		return nil
	case channel == transport.ChannelRaft && (cfg.TLS != nil || m.mayHaveMemberWithout(ring.ID)):
		return nil
	case from.Credential == "":
		return errors.New("this cluster uses API keys; start the node with --keys and a copy of the members' file (and upgrade it, if it has that flag already)")
	}
	return fmt.Errorf("%s has different API keys; start the node with a copy of the --keys file of %[1]s", cfg.ID)
}

// mayHaveMemberWithout reports whether a member may lack the keys file with that ID.
func (m *membership) mayHaveMemberWithout(keysID string) bool {
	servers, me := m.node.servers(), raftID(m.node.identity())
	// A node that has just joined does not know the present members until it has caught up.
	if !slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == me }) {
		return true
	}
	return slices.ContainsFunc(names(servers), func(id string) bool {
		c := m.node.peers.contact(id)
		return !c.heard.IsZero() && c.hello.Keys != keysID
	})
}
