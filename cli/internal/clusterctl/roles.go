package clusterctl

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// This file finds the nodes that the words of a command line stand for.

const statusTimeout = time.Second

// splitList splits arguments at commas and spaces.
func splitList(args []string) []string {
	return strings.Fields(strings.ReplaceAll(strings.Join(args, " "), ",", " "))
}

func isRole(word string) bool     { return word == "leader" || word == "follower" }
func isNodeWord(word string) bool { return isRole(word) || possibleNodes.has(word) }

// statuses returns the status of each of the nodes that responds.
func (c *cluster) statuses(nodes nodeList) map[string]wire.Status {
	ctx, cancel := context.WithTimeout(c.ctx, statusTimeout)
	defer cancel()
	var mu sync.Mutex // guards all
	all := map[string]wire.Status{}
	var requests sync.WaitGroup
	for _, node := range nodes {
		requests.Go(func() {
			if status, err := c.api.Status(ctx, c.address(node)); err == nil {
				mu.Lock()
				defer mu.Unlock()
				all[node] = status
			}
		})
	}
	requests.Wait()
	return all
}

// leader returns the ID of the leader, or "" if there is none. A partitioned leader may not know yet that
// it was replaced, so if two nodes claim to be the leader, the higher term wins.
func (c *cluster) leader() (leader string) {
	statuses := c.statuses(c.processes().running())
	for node, status := range statuses {
		if status.Role == "leader" && (leader == "" || status.Term > statuses[leader].Term) {
			leader = node
		}
	}
	return leader
}

// awaitLeader is like leader, but waits for an election to finish if a majority of the voters can
// hold one by itself.
func (c *cluster) awaitLeader() (leader string) {
	if leader = c.leader(); leader != "" || c.is(manual) {
		return leader
	}
	s := c.survey()
	mayHaveMajority := len(s.voters) == 0 && 2*len(s.procs.running()) > len(c.nodes) // the nodes are too busy to respond
	if len(s.connected()) == 0 && !mayHaveMajority {
		return ""
	}
	limit := 10 * time.Second
	if c.is(slow) {
		limit = 30 * time.Second
	}
	c.await(limit, func() bool { leader = c.leader(); return leader != "" })
	return leader
}

// followers returns the running followers, best choice first. Followers that are in contact with the
// leader come before the others. Within each group the order is from the last node to the first, so that
// n1, whose address the documentation uses, is chosen last.
func (c *cluster) followers() []string {
	leader := c.awaitLeader()
	procs := c.processes()
	split, statuses := c.currentPartition(procs), c.statuses(procs.running())
	var current, others []string
	for _, node := range slices.Backward(c.nodes) {
		switch status := statuses[node]; {
		case status.Role != "follower":
		case status.Leader != nil && status.Leader.ID == leader && !split.opposite(leader).has(node):
			current = append(current, node)
		default:
			others = append(others, node)
		}
	}
	return append(current, others...)
}

func (c *cluster) checkRunning() error {
	switch procs := c.processes(); {
	case len(procs) == 0:
		return failf("no node is running; start the cluster with: %s", c.command("start"))
	case len(procs.running()) == 0:
		return failf("no node is running; resume the paused nodes with: %s", c.command("resume "+procs.live().String()))
	}
	return nil
}

// resolve returns the nodes that IDs and roles name. Each "follower" stands for a follower that the other
// words do not name.
func (c *cluster) resolve(words []string) (nodeList, error) {
	var chosen nodeList
	for _, word := range words {
		if !isRole(word) && !c.nodes.has(word) {
			return nil, c.unknownNode(word)
		}
		chosen = append(chosen, word)
	}
	if slices.ContainsFunc(words, isRole) {
		if err := c.checkRunning(); err != nil {
			return nil, err
		}
	}
	if chosen.has("leader") {
		leader := c.awaitLeader()
		if leader == "" {
			return nil, failf("the cluster has no leader at the moment; %s", c.noLeaderAdvice(c.survey()))
		}
		chosen = append(chosen, leader)
	}
	if wanted := len(words) - len(nodeList(words).without("follower")); wanted > 0 {
		free := nodeList(c.followers()).without(chosen...)
		if len(free) < wanted {
			which := "running"
			if len(words) > 1 {
				which = "other running"
			}
			return nil, failf("there is no %s follower at the moment; check the nodes with: %s", which, c.command("status"))
		}
		chosen = append(chosen, free[:wanted]...)
	}
	return c.nodes.where(chosen.has), c.ctx.Err() // after an interruption, some statuses may be missing
}

// resolveIDs is like resolve, for a command that acts on nodes in one of these states. Such a node does
// not respond, so its role is unknown.
func (c *cluster) resolveIDs(command string, words []string, states ...string) (nodeList, error) {
	if !slices.ContainsFunc(words, isRole) {
		return c.resolve(words)
	}
	procs := c.processes()
	for _, node := range slices.Backward(c.nodes) {
		if slices.Contains(states, c.state(procs, node)) {
			return nil, failf("%q needs a node ID, because a %s node has no role. For example: %s", command, states[0], c.command(command+" "+node))
		}
	}
	return nil, failf("there is nothing to %s, because no node is %s", command, states[0])
}

func (c *cluster) unknownNode(word string) error {
	return failf("the cluster has no node %s; the nodes are %s", word, c.nodes)
}
