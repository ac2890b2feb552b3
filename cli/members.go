package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/internal/plain"
)

func (p *program) membersCommand() *urfave.Command {
	a := newAccess()
	return &urfave.Command{
		Name:      "members",
		Usage:     "show the members, and how many more failures the cluster tolerates",
		UsageText: "leasehold members [--server HOST:PORT,…]",
		Description: `Shows the leader's view of the members. SUFFRAGE says whether a member votes, ANSWERS
whether it responds to the leader, and BEHIND how many committed log entries it lacks. The
count of tolerated failures leaves out a voter that is stuck: it responds and lacks entries,
but has made no progress for 10 seconds.

There is no command to add a member. A node joins when it is started with --join. To replace
a member, remove it, and start it again with an empty data directory and --join.`,
		Flags:       a.flags(),
		Action:      func(c *urfave.Context) error { return p.members(c, a) },
		Subcommands: []*urfave.Command{p.removeMemberCommand()},
	}
}

func (p *program) removeMemberCommand() *urfave.Command {
	a := newAccess()
	return &urfave.Command{
		Name:      "remove",
		Usage:     "remove a member from the cluster permanently",
		UsageText: "leasehold members remove ID",
		Description: `The removed node exits with code 78, and needs an empty data directory to join again. The
leader refuses a removal that could leave the cluster permanently without a quorum.`,
		Flags:  a.flags(),
		Action: func(c *urfave.Context) error { return p.removeMember(c, a) },
	}
}

func (p *program) members(c *urfave.Context, a *access) error {
	if err := noArguments(c); err != nil {
		return err
	}
	cl, err := p.client(c, a)
	if err != nil {
		return err
	}
	defer cl.Close()
	cluster, err := cl.Members(c.Context)
	if err != nil {
		return err
	}
	if a.json {
		return p.printJSON(cluster)
	}
	return p.printMembers(c.Context, cl, cluster)
}

func (p *program) printMembers(ctx context.Context, cl *client.API, cluster wire.Cluster) error {
	t := newTable(p.stdout)
	t.row("ID", "ADDRESS", "SUFFRAGE", "ANSWERS", "BEHIND")
	for _, m := range cluster.Members {
		responds, behind := "no", "-"
		if isReachable(m) {
			responds = "yes"
		}
		if m.Behind != nil {
			behind = number(*m.Behind)
		}
		t.row(m.ID, m.Address, m.Suffrage, responds, behind, memberNote(m, cluster.Leader))
	}
	nodes := p.reachableMembers(ctx, cl, cluster)
	t.row(p.faultToleranceNote(cluster, nodes))
	if note := levelNote(cluster); note != "" {
		t.row(note)
	}
	for _, remark := range differentKeys(nodes) {
		t.row(remark)
	}
	return t.flush()
}

// reachableMembers requests the status of each member that the leader can reach.
func (p *program) reachableMembers(ctx context.Context, cl *client.API, c wire.Cluster) []node {
	var addresses []string
	for _, m := range c.Members {
		if isReachable(m) {
			addresses = append(addresses, m.Address)
		}
	}
	return queryAll(ctx, addresses, cl.Status)
}

func isReachable(m wire.Member) bool { return m.Reachable != nil && *m.Reachable }

// memberNote returns the remark at the end of a member's row.
func memberNote(m wire.Member, leader *wire.Node) string {
	isLeader := leader != nil && leader.ID == m.ID
	switch {
	case isLeader && m.Reachable != nil && !*m.Reachable:
		return "last known leader, but silent"
	case isLeader:
		return "leader"
	case !isReachable(m) && m.LastHeardMillis != nil:
		return "silent for " + span(time.Duration(*m.LastHeardMillis)*time.Millisecond)
	}
	return m.Waiting
}

// levelNote lists the level of each member if the levels differ.
func levelNote(c wire.Cluster) string {
	var levels []int
	var parts []string
	for _, m := range c.Members {
		if m.Level != 0 { // the level is unknown if the member has never responded
			levels = append(levels, m.Level)
			parts = append(parts, fmt.Sprintf("%s has level %d", m.ID, m.Level))
		}
	}
	if len(slices.Compact(levels)) < 2 {
		return ""
	}
	return strings.Join(parts, ", ") + "; a feature of the highest level needs that level on every member, so finish the upgrade"
}

// faultToleranceNote says whether the cluster can lose one more voter, and what to do if not.
func (p *program) faultToleranceNote(c wire.Cluster, nodes []node) string {
	if c.Voters == 0 {
		return "the node that responded is not in a cluster yet; \"leasehold status\" shows what it is waiting for"
	}
	needed := 1
	for _, n := range nodes {
		needed = max(needed, n.status.StateLevel)
	}
	reachable := 0
	var silent, tooOld, stuck []string
	for _, m := range c.Members {
		switch {
		case m.Suffrage != "voter":
		case !isReachable(m):
			silent = append(silent, m.ID)
		case m.Level != 0 && m.Level < needed:
			tooOld = append(tooOld, m.ID)
		case m.Waiting != "":
			stuck = append(stuck, m.ID)
		default:
			reachable++
		}
	}
	voters := fmt.Sprintf("%d voters", c.Voters)
	if c.Voters == 1 {
		voters = "1 voter"
	}
	text := fmt.Sprintf("%s, %d reachable", voters, reachable+len(tooOld)+len(stuck))
	if len(tooOld) > 0 {
		text += fmt.Sprintf(" (%s cannot read the data until upgraded)", strings.Join(tooOld, " and "))
	}
	if len(stuck) > 0 {
		text += fmt.Sprintf(" (%s cannot catch up)", strings.Join(stuck, " and "))
	}
	text += fmt.Sprintf(", a majority is %d: ", c.Majority)
	switch spare := reachable - c.Majority; {
	case spare < 0:
		return text + "the node that responded has no quorum; if a majority is connected elsewhere, it can still grant and expire leases"
	case spare == 0:
		text += "one more failure stops the cluster"
	case spare == 1:
		text += "the cluster tolerates 1 more failure"
	default:
		text += fmt.Sprintf("the cluster tolerates %d more failures", spare)
	}
	if len(silent) > 0 {
		text += fmt.Sprintf(". If %s is permanently lost, run: %s", strings.Join(silent, " or "), p.suggest("members remove", plain.Operand(silent[0])))
	}
	return text
}

func (p *program) removeMember(c *urfave.Context, a *access) error {
	if c.NArg() != 1 {
		return usagef(c, "expected the ID of one member; \"leasehold members\" lists the IDs")
	}
	send := func(cl *client.API) (wire.RemoveNode, error) { return cl.RemoveNode(c.Context, c.Args().First()) }
	return call(p, c, a, send, func(r wire.RemoveNode) error { return p.printf("%s: removed at index %d\n", r.ID, r.Index) })
}
