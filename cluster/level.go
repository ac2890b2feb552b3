package cluster

import (
	"fmt"
	"strings"

	"leasehold/lease"
	"leasehold/transport"
)

// The upgrade gate keeps a new kind of log entry out of the log until every member understands it.
// lease/level.go defines the levels. The gate has two rules:
//
//   - The leader proposes a command above the level of its table only if the latest hello of every
//     member, including the nonvoters, reports at least that level. Once the table has the level, the
//     leader no longer checks, so a member that is down blocks nothing.
//   - A node cannot join a cluster whose table is above the node's level.
//
// One race remains. A member can be downgraded, or an old node can join, between the check and the
// commit. That node stops at the new entry, and continues when it runs the new version. It never
// applies an entry wrongly.

// NotUpgraded is the code of a [LimitError] for a request that some members would not understand.
const NotUpgraded = "not_upgraded"

// levelOf returns the level of the node that sent h. The versions without levels send none.
func levelOf(h transport.Hello) int { return max(h.Level, 1) }

// level returns the level that this node supports.
func (n *Node) level() int { return lease.MaxLevel - n.cfg.levelsBehind }

func (n *Node) stateLevel() (level int) {
	n.machine.View(func(t *lease.Table) { level = t.Level() })
	return level
}

// withholdUnsupported withholds the commands of a batch that some member may not understand.
func (pr *proposer) withholdUnsupported(batch []*proposal) {
	reached := pr.node.stateLevel()
	for _, p := range batch {
		if p.command != nil && lease.LevelOf(p.command) > reached {
			p.overLimit = pr.node.checkMembersSupport(lease.LevelOf(p.command))
		}
	}
}

// checkMembersSupport returns a *LimitError unless every member is known to support a level.
func (n *Node) checkMembersSupport(level int) error {
	var obstacles []string
	for _, s := range n.servers() {
		id := peerOf(s.ID, s.Address).ID
		switch hello := n.peers.contact(id).hello; {
		case id == n.cfg.ID && n.level() >= level:
		case id != n.cfg.ID && !n.members.matches(s.ID, hello):
			obstacles = append(obstacles, fmt.Sprintf("%s has not responded since %s started", id, n.cfg.ID))
		case levelOf(hello) < level:
			obstacles = append(obstacles, id+" runs an older version")
		}
	}
	if obstacles == nil {
		return nil
	}
	return &LimitError{NotUpgraded, fmt.Sprintf("this request needs level %d on every member, but %s", level, strings.Join(obstacles, ", and "))}
}

// checkLevel returns an error if a node that wants to join could not apply the log.
func (m *membership) checkLevel(from transport.Hello) error {
	if needed := m.node.stateLevel(); levelOf(from) < needed {
		return fmt.Errorf("%s supports only level %d, but the cluster's data needs level %d; upgrade that node", from.ID, levelOf(from), needed)
	}
	return nil
}
