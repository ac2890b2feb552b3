package membership

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/replica"
	"leasehold/transport"
)

// This file compares the --cluster list with what other nodes report. People type that list, so one of its
// addresses may belong to another group's cluster, and a data directory may be left over from last week.

// isListed reports whether a list of addresses names the cluster of the node that sent h: either its present
// members or its initial members.
func (m *Manager) isListed(list []string, h transport.Hello) bool {
	initial := slices.Collect(maps.Values(h.Listed))
	// A short list has at most one other address, which may be a typo, so the cluster must know this node too.
	knowsThisNode := slices.Contains(slices.Concat(h.Members, initial), m.node.Address)
	if m.cfg.OnlyFounders && !knowsThisNode {
		return false
	}
	return m.agree(list, h.Members) || m.agree(list, initial)
}

// agree reports whether two lists of addresses are equal, or have more than half of each list in common.
// This node's own address does not count, because the list of a node that joins has it, and the cluster does not.
func (m *Manager) agree(a, b []string) bool {
	isOwn := func(address string) bool { return address == m.node.Address }
	a, b = slices.DeleteFunc(slices.Clone(a), isOwn), slices.DeleteFunc(slices.Clone(b), isOwn)
	longest := max(len(a), len(b))
	common := len(slices.DeleteFunc(a, func(address string) bool { return !slices.Contains(b, address) }))
	return common == longest || 2*common > longest
}

// listedAddresses returns the addresses in --cluster. A list may use another name for a node, so each address
// that has responded is replaced by the address that its node advertises.
func (m *Manager) listedAddresses(responses []probeResponse) (list []string) {
	for _, p := range m.cfg.Founders {
		i := slices.IndexFunc(responses, func(r probeResponse) bool { return r.address == p.Address && r.err == nil })
		if i >= 0 {
			p.Address = responses[i].hello.Address
		}
		list = append(list, p.Address)
	}
	return list
}

// describeUnlisted explains why this node does not join the cluster that a probe has found.
func (m *Manager) describeUnlisted(r probeResponse) string {
	h := r.hello
	found := fmt.Sprintf("%s at %s belongs to a cluster that this node's list does not name (%s)", h.ID, r.address, strings.Join(h.Members, ", "))
	for _, p := range m.cfg.Founders {
		if p.Address == r.address {
			return fmt.Sprintf("%s. Check the entry %s=%s of --cluster; if it is right, then %s was started with an old data directory or a wrong list, or this node lacks --join",
				found, p.ID, p.Address, h.ID)
		}
	}
	// The claimant may have lost its disk and formed another cluster, so its claim remains valid.
	return found + ", and a node at that address once expected this node as a member. If no earlier cluster still expects this node, restart it on an empty data directory, which loses no leases; otherwise it needs --join"
}

// warnIfListDiffers logs a warning if --cluster names another cluster than this node's data does.
func (m *Manager) warnIfListDiffers() {
	me := m.Introduce(m.node.Identity())
	if len(m.cfg.Founders) > 0 && me.Formed && !m.isListed(m.listedAddresses(nil), me) {
		m.node.Log.Warn("this node keeps the members in its data directory, although --cluster names other nodes; either an address has changed or is spelled differently, or the directory is left over from another cluster",
			"members", strings.Join(me.Members, ","))
	}
}

// describeDifference names the entries in which another list of initial members differs from --cluster.
func (m *Manager) describeDifference(theirs map[string]string) string {
	mine := addressesByID(m.cfg.Founders)
	onlyIn := func(a, b map[string]string) string {
		a = maps.Clone(a)
		maps.DeleteFunc(a, func(id, address string) bool { return b[id] == address })
		if len(a) == 0 {
			return "nothing"
		}
		return FormatPeers(peersOf(a))
	}
	return fmt.Sprintf("has %s where this node's --cluster has %s", onlyIn(theirs, mine), onlyIn(mine, theirs))
}

// ErrOutgrown means that a node's cluster has a member that [Config.OnlyFounders] forbids.
var ErrOutgrown = errors.New("the cluster has outgrown this node's --cluster list")

// mayBeMember reports whether [Config.OnlyFounders] allows a member with this node ID.
func (m *Manager) mayBeMember(id string) bool {
	return !m.cfg.OnlyFounders || addressesByID(m.cfg.Founders)[id] != ""
}

// checkNotOutgrown returns an error if this node's flags could form a second cluster beside these members.
func (m *Manager) checkNotOutgrown(servers []raft.Server) error {
	for _, id := range replica.NodeIDs(servers) {
		if !m.mayBeMember(id) {
			return fmt.Errorf("%w: %s is a member too, so a minority with empty disks could form a second cluster. Start this node without --cluster, or use an empty data directory if its cluster is obsolete",
				ErrOutgrown, id)
		}
	}
	return nil
}

// describeOutgrown explains why a node with a short list must not join the cluster that probes have found, or
// returns "". After the next loss of its disk, the node could form a second cluster.
func (m *Manager) describeOutgrown(list []string, found []probeResponse) string {
	for _, r := range found {
		for _, address := range r.hello.Members {
			if m.cfg.OnlyFounders && !slices.Contains(list, address) {
				return fmt.Sprintf("the cluster of %s has a member at %s, which this node's short --cluster list lacks, so that list could form a second cluster. Restart this node with --join %s instead of --cluster",
					r.hello.ID, address, r.hello.Address)
			}
		}
	}
	return ""
}
