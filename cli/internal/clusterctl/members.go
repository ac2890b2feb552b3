package clusterctl

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// This file has the commands that change the membership of the cluster.

func (c *cluster) add() error {
	if _, err := c.openMember("leader"); err != nil { // without a leader, the node could not join
		return err
	}
	free := possibleNodes.where(func(node string) bool {
		return !c.nodes.has(node) && !slices.ContainsFunc(append(ownFiles(node), node), func(name string) bool { return exists(c.path(name)) })
	})
	if len(free) == 0 {
		return failf("the node IDs n1 to n9 are all in use in %s", c.dir)
	}
	c.nodes = slices.Sorted(slices.Values(append(c.nodes, free[0])))
	if err := c.startNodes(free[:1]); err != nil {
		return err
	}
	return c.showMembers()
}

func (c *cluster) remove(word string) error {
	node, err := c.openMember(word)
	if err != nil {
		return err
	}
	if err := c.takeOut(node); err != nil {
		return err
	}
	c.nodes = c.nodes.without(node)
	if err := c.writeSize(); err != nil {
		return err
	}
	c.unlock()
	c.printf("removed %s and deleted its data", node)
	return c.showMembers()
}

func (c *cluster) replace(word string) error {
	node, err := c.openMember(word)
	if err != nil {
		return err
	}
	if others := c.foreignFiles(node); len(others) > 0 {
		return failf("%s was not replaced, because a new node needs an empty data directory and these files are not leasehold's:\n%sMove the files, then try again.", node, c.listPaths(others))
	}
	if err := c.checkModes(c.givenFlags); err != nil { // before anything is deleted
		return err
	}
	if err := c.takeOut(node); err != nil {
		return err
	}
	if err := c.startNodes(nodeList{node}); err != nil {
		return err
	}
	return c.showMembers()
}

// openMember opens and locks the cluster, and returns the node that a word names.
func (c *cluster) openMember(word string) (string, error) {
	if err := c.checkBinary(); err != nil {
		return "", err
	}
	if err := c.openLocked(); err != nil {
		return "", err
	}
	nodes, err := c.resolve([]string{word})
	if err != nil {
		return "", err
	}
	// An idle gateway does not follow the membership, and would lose the cluster with its first members.
	// If c.api saw the response, it would reach the nodes through the gateway, which knows only the members.
	if _, found := c.findGateway(); found {
		ctx, cancel := context.WithTimeout(c.ctx, faultTimeout)
		defer cancel()
		_ = c.request(ctx, http.MethodGet, c.gatewayAddress(), "/v1/status", new(wire.Status)) // a gateway that fails must not prevent the change
	}
	return nodes[0], nil
}

// takeOut removes a node from the cluster, stops it and deletes its files. If the cluster refuses the
// removal, nothing changes.
func (c *cluster) takeOut(node string) error {
	if len(c.processesOf(nodeList{node})) == 0 && c.inUse(node) {
		return failf("the data of %s is in use by a process that %s did not start; stop that process first", node, c.self())
	}
	if c.is(manual) { // the removal needs a leader to its end, and no election would supply one
		switch c.leader() {
		case "":
			return failf("nothing was deleted, because the cluster has no leader; %s", c.noLeaderAdvice(c.survey()))
		case node:
			return failf("nothing was deleted, because %s is the leader; first elect another node with: %s", node, c.command("timeout follower"))
		}
	}
	if err := c.leave(node); err != nil {
		return err
	}
	if err := c.shutDown(c.processesOf(nodeList{node})); err != nil {
		return err
	}
	// A node with an empty data directory may have rejoined automatically.
	if err := c.leave(node); err != nil {
		return err
	}
	if c.inUse(node) {
		return failf("%s has left the cluster, but its data was not deleted, because a process is still using it", node)
	}
	// The leader has confirmed that the cluster does not need this data, so it is deleted even if its
	// node.json is damaged.
	c.deleteNode(node, cmp.Or(c.owner(node), node))
	if exists(c.path(node)) {
		c.printf("the directory %s was kept because it contains other files", c.path(node))
	}
	return nil
}

// notAMember is part of the refusal to remove an unknown node. The error code alone must not lead to the
// deletion of a node's data, because a request for an unknown path gets the same code.
const notAMember = " is not a member; "

// leave removes a node from the membership, unless it is not a member.
func (c *cluster) leave(node string) error {
	api, err := c.leaderAPI()
	if err != nil {
		return err
	}
	defer api.Close()
	_, err = api.RemoveNode(c.ctx, node)
	if refusal, ok := errors.AsType[*client.Error](err); err == nil || ok && strings.Contains(refusal.Detail, notAMember) {
		return nil
	}
	return failf("nothing was deleted. %v", err)
}

// leaderAPI returns a client that finds the leader. It starts only from the running nodes, because other
// programs may be using the ports of the others.
func (c *cluster) leaderAPI() (*client.API, error) {
	if err := c.checkRunning(); err != nil {
		return nil, err
	}
	return client.NewAPI(client.Config{Servers: c.addresses(c.processes().running()), Key: c.Key})
}

// showMembers waits until pending promotions to voter are complete, and then prints the members. Before
// that, one more failure could make the cluster unavailable.
func (c *cluster) showMembers() error {
	api, err := c.leaderAPI()
	if err != nil {
		return err
	}
	defer api.Close()
	var view wire.Cluster
	c.await(15*time.Second, func() bool {
		view, err = api.Members(c.ctx)
		return err != nil || view.Leader != nil && c.nodes.has(view.Leader.ID) && !slices.ContainsFunc(view.Members, func(m wire.Member) bool {
			isCandidate := m.Suffrage == "nonvoter" && m.Reachable != nil && *m.Reachable
			return isCandidate && view.Voters%2 == 0 || strings.Contains(m.Waiting, " in a moment ")
		})
	})
	if err != nil {
		return err
	}
	return c.PrintMembers(c.ctx, api, view)
}
