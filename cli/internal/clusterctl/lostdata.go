package clusterctl

import (
	"strings"

	"leasehold/httpapi/wire"
	"leasehold/internal/oserr"
	"leasehold/internal/plain"
)

// This file recognizes the nodes whose data is lost or damaged, and says what to do about them.

// hasReportedDamage reports whether the node's last start has ended with a report of damage. It reads the
// log, because a check of the data directory would lock out a node that is starting.
func (d *directory) hasReportedDamage(node string) bool {
	return exists(d.path(node)) && strings.Contains(d.lastLines(node, 1), oserr.Remedy)
}

// whyDataIsLost returns a node's explanation if it waits for an operator because it has lost its data
// directory, and otherwise "".
func whyDataIsLost(s wire.Status) string {
	if strings.Contains(s.Waiting, " is a member with another data directory") {
		return s.Waiting
	}
	return ""
}

// lostDataAdvice returns lines that say what to do about the members whose data is lost or damaged.
func (c *cluster) lostDataAdvice(statuses map[string]wire.Status) (lines plain.Lines) {
	lost := c.nodes.where(func(node string) bool { return whyDataIsLost(statuses[node]) != "" })
	damaged := c.nodes.where(c.hasReportedDamage)
	damaged = damaged.without(c.processesOf(damaged).live()...)
	// Some of these nodes may be non-voters, so a leader outweighs the count. In manual mode, however, a
	// leader stays without a majority.
	leaders := c.nodes.where(func(node string) bool { return statuses[node].Role == "leader" })
	hasQuorum := len(leaders) > 0 && !c.is(manual)
	hasLostMajority := 2*(len(damaged)+len(lost)) >= len(c.nodes) && !hasQuorum
	if hasLostMajority && len(damaged) > 0 {
		return plain.Sprintf(`The data of %s is damaged, and no majority of intact nodes remains.
Keep all data directories, and follow %s
`, damaged, oserr.RecoveryPage)
	}
	if hasLostMajority {
		return plain.Sprintf(`The data of %s is lost. The other nodes are not a majority, so they can neither elect a leader nor replace a member.
To start again with an empty cluster: %s
To keep the remaining data: see "Back up and restore" in docs/operate/recovery.md
`, lost, c.startOver(len(c.nodes)))
	}
	for _, node := range lost {
		lines += plain.Sprintf("The data of %s is lost. To make it a new member: %s\n", node, c.command("replace "+node))
	}
	for _, node := range damaged {
		lines += plain.Sprintf("The data of %s is damaged. While the other nodes have a leader, make it a new member: %s\n", node, c.command("replace "+node))
	}
	return lines
}
