package membership

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"leasehold/cluster/internal/replica"
	"leasehold/transport"
)

// This file compares the --cluster list with what other nodes report. People type that list, so one of its
// addresses may belong to another group's cluster, and a data directory may be left over from last week.

// isListed reports whether a list of addresses names the cluster of the node that sent h: either its present
// members or its initial members. One address in common is not enough, because it may be a typo.
func (m *Manager) isListed(list []string, h transport.Hello) bool {
	return m.agree(list, h.Members) || m.agree(list, slices.Collect(maps.Values(h.Listed)))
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
	found := fmt.Sprintf("%s at %s belongs to a cluster of other nodes (%s)", h.ID, r.address, strings.Join(h.Members, ", "))
	for _, p := range m.cfg.Founders {
		if p.Address == r.address {
			return fmt.Sprintf("%s. Correct the entry %s=%s of --cluster; if that entry is right, then %s was started with an old data directory or a wrong list, or this node lacks --join",
				found, p.ID, p.Address, h.ID)
		}
	}
	return found + ", and has expected a member at this node's address. Pass --join to join that cluster, or empty this node's data directory if no running cluster still expects it"
}

// warnIfListIsIgnored logs a warning if --cluster names another cluster than this node's data does.
func (m *Manager) warnIfListIsIgnored() {
	me := m.Introduce(m.node.Identity())
	if len(m.cfg.Founders) > 0 && me.Formed && !m.isListed(m.listedAddresses(nil), me) {
		m.node.Log.Warn("--cluster is ignored, because this node's data directory belongs to a cluster of other nodes; correct the list, or use an empty data directory to form a new cluster",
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

// checkNotOutgrown refuses to start a node whose flags would form a second cluster if a minority lost its disks.
func (m *Manager) checkNotOutgrown() error {
	for _, id := range replica.NodeIDs(m.serversAtStart) {
		if !m.mayBeMember(id) {
			return fmt.Errorf("%w: %s is a member too, so the listed nodes would form a second cluster after losing their disks. Start this node without --cluster, or use an empty data directory if its cluster is obsolete",
				ErrOutgrown, id)
		}
	}
	return nil
}
