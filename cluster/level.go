package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"leasehold/cluster/internal/replica"
	"leasehold/lease"
)

// The upgrade gate keeps a new kind of log entry out of the log until every member understands it.
// lease/level.go defines the levels. The gate has two rules:
//
//   - The leader proposes a command above the level of its table only if every member, including the
//     nonvoters, reports at least that level after the request has arrived. An earlier report is not
//     enough, because the member may have been stopped for a downgrade since then. Once the table has
//     the level, the leader no longer checks, so a member that is down blocks nothing.
//   - A node cannot join a cluster whose table is above the node's level.
//
// One race remains. A member can be downgraded, or an old node can join, between the check and the
// commit. That node stops at the new entry, and continues when it runs the new version. It never
// applies an entry wrongly.

// NotUpgraded is the code of a [LimitError] for a request that some members would not understand.
const NotUpgraded = "not_upgraded"

// level returns the level that this node supports.
func (n *Node) level() int { return lease.MaxLevel - n.cfg.levelsBehind }

func (n *Node) stateLevel() (level int) {
	n.machine.View(func(t *lease.Table) { level = t.Level() })
	return level
}

// markUnsupported sets the field refused of each proposal whose command some member would not understand.
// Every command passes through it. It blocks only the goroutine that proposes, never the proposer's own.
func (n *Node) markUnsupported(ctx context.Context, proposals []*proposal) {
	support := make(map[int]error) // by level, so that the members are probed only once
	for _, p := range proposals {
		if p.command == nil {
			continue
		}
		level := lease.LevelOf(p.command)
		if _, checked := support[level]; !checked {
			support[level] = n.checkSupport(ctx, level)
		}
		p.refused = support[level]
	}
}

// checkSupport returns a *LimitError unless every member understands the commands of a level. If the
// table does not have that level yet, it probes the members and waits for their responses.
func (n *Node) checkSupport(ctx context.Context, level int) error {
	if level == 1 || level <= n.stateLevel() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, replica.ReachableFor)
	defer cancel()
	begun := time.Now()
	n.peers.probeNow()
	for {
		obstacles, isFinal := n.obstaclesTo(level, begun)
		if obstacles == nil {
			return nil
		}
		if isFinal || replica.Sleep(ctx, changePoll) != nil {
			return &LimitError{NotUpgraded, fmt.Sprintf("the first request of level %d needs every member to confirm that it supports that level, but %s",
				level, strings.Join(obstacles, ", and "))}
		}
	}
}

// obstaclesTo describes the members that have not confirmed a level in response to a probe that was sent
// after the given time. The result is final unless such a response may still arrive.
func (n *Node) obstaclesTo(level int, since time.Time) (obstacles []string, isFinal bool) {
	isFinal = true
	for _, s := range n.replica.Servers() {
		id := replica.NodeID(s.ID)
		c := n.peers.contact(id)
		switch {
		case id == n.cfg.ID && n.level() >= level:
		case id != n.cfg.ID && !c.Asked.After(since):
			obstacles = append(obstacles, id+" does not respond (start it or remove it)")
			isFinal = isFinal && !c.ConnRefusedAt.Before(since)
		case c.Hello.Level < level:
			obstacles = append(obstacles, id+" runs an older version")
		}
	}
	return obstacles, isFinal
}
