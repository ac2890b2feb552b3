package clusterctl

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"leasehold/client"
	"leasehold/faults"
	"leasehold/httpapi/wire"
	"leasehold/internal/plain"
)

// A partition consists of one cut on every node, against the nodes of the other side. A fault on either
// end blocks a link in both directions. The file .partition lists the two sides, because a
// node that is not running cannot receive its fault:
//
//   - A dead or stopped node gets the fault as a flag when it starts, before it sends anything.
//   - A paused node is marked with the file .NODE.pending, and is updated when it is resumed.
//
// The faults can also change without this command, for example in the web UI. The file therefore counts only
// as long as every responding node has all its cuts. Whatever then remains of them is an ordinary fault.
type partition struct{ first, second nodeList }

const (
	longestFault = 24 * time.Hour // the longest duration that a node accepts
	faultTimeout = 5 * time.Second
)

func (p partition) exists() bool   { return len(p.first) > 0 && len(p.second) > 0 }
func (p partition) String() string { return p.first.String() + " | " + p.second.String() }

// opposite returns the nodes that the partition separates from a node.
func (p partition) opposite(node string) nodeList {
	switch {
	case !p.exists():
		return nil
	case p.first.has(node):
		return p.second
	}
	return p.first
}

func isPartitionCut(f wire.Fault) bool {
	return f.Kind == faults.Cut && f.Duration() == longestFault
}

func pendingFile(node string) string { return "." + node + ".pending" }

// currentPartition returns the saved partition, unless it has ended in another way. A node that was added
// later belongs to the second side, although the nodes of the first side have no cut against it.
func (c *cluster) currentPartition(procs processSet) partition {
	firstText, secondText, _ := strings.Cut(c.text(".partition"), "|")
	first := c.nodes.where(nodeList(strings.Fields(firstText)).has)
	saved := partition{first, c.nodes.where(nodeList(strings.Fields(secondText)).has)}
	if !saved.exists() {
		return partition{}
	}
	for _, node := range procs.running() {
		if exists(c.path(pendingFile(node))) {
			continue
		}
		active, err := c.faults(node)
		isLinked := func(peer string) bool { return !cutsLinkTo(peer, active) }
		if err == nil && slices.ContainsFunc(saved.opposite(node), isLinked) {
			return partition{}
		}
	}
	return partition{first, c.nodes.without(first...)}
}

// forgetEndedPartition deletes the saved partition if it has ended. A command calls it before it silences
// nodes, because the remaining nodes may not show that it has ended.
func (c *cluster) forgetEndedPartition() error {
	if !exists(c.path(".partition")) {
		return nil
	}
	if err := c.lock(); err != nil {
		return err
	}
	if !c.currentPartition(c.processes()).exists() {
		c.deleteFiles(".partition")
	}
	return nil
}

// otherCuts returns the links that a node's faults cut although the partition does not, such as "n1-n3".
func (c *cluster) otherCuts(node string, active []wire.Fault, split partition) (links []string) {
	for _, peer := range append(c.nodes.without(node).without(split.opposite(node)...), faults.Clients) {
		if cutsLinkTo(peer, active) {
			links = append(links, min(node, peer)+"-"+max(node, peer))
		}
	}
	return links
}

// listLinks names each link once, although both of its ends may have cut it.
func listLinks(links []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(links))), ", ")
}

// faults returns the active faults of a node. It ignores an interruption of the command, which would
// otherwise look as if the node did not respond.
func (c *cluster) faults(node string) ([]wire.Fault, error) {
	list, err := c.api.Faults(context.WithoutCancel(c.ctx), c.address(node))
	return list.Faults, err
}

// reason returns what a node has said about a failed request.
func reason(err error) string {
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Status != 0 {
		return refusal.Detail
	}
	return "it does not respond"
}

// partitionFlags returns the flags with which a starting node gets its cut. The caller holds the lock.
func (c *cluster) partitionFlags(node string, flags flagList, split partition) flagList {
	c.deleteFiles(pendingFile(node))
	if !split.exists() {
		c.deleteFiles(".partition") // it may have been healed in another way
	} else if lab, _ := flags.boolean("lab"); lab {
		return flagList{"--lab-cut", strings.Join(split.opposite(node), ",")}
	}
	return nil
}

// updateFaults makes the faults of a running node match the partition. It ignores an interruption of the
// command, which would otherwise leave only a part of the network changed.
func (c *cluster) updateFaults(node string, split partition) error {
	if !split.exists() {
		_, err := c.api.HealFault(context.WithoutCancel(c.ctx), c.address(node), "")
		if err != nil && strings.Contains(reason(err), "fault injection is off") {
			return nil
		}
		return err
	}
	cut := faults.Fault{Kind: faults.Cut, Peers: split.opposite(node), DurationMillis: longestFault.Milliseconds()}
	return c.replaceFaults(node, cut, func(old faults.Fault) bool { return old.Kind == faults.Cut })
}

// replaceFaults injects a fault into a node, and then heals the node's outdated faults. In that order, no
// message slips through in between. It ignores an interruption of the command.
func (c *cluster) replaceFaults(node string, fault faults.Fault, outdated func(faults.Fault) bool) error {
	ctx, address := context.WithoutCancel(c.ctx), c.address(node)
	before, err := c.faults(node)
	if err != nil {
		return err
	}
	if _, err := c.api.BeginFault(ctx, address, wire.FaultRequest{Fault: fault}); err != nil {
		return err
	}
	for _, old := range before {
		if outdated(old.Fault) {
			_, _ = c.api.HealFault(ctx, address, old.ID) // it may have ended
		}
	}
	return nil
}

// updateNodes updates the faults of the running nodes, and marks the paused nodes. The caller holds the
// lock.
func (c *cluster) updateNodes(split partition) error {
	procs, failed := c.processes(), plain.Lines("")
	for _, node := range c.nodes {
		c.deleteFiles(pendingFile(node))
		switch c.state(procs, node) {
		case paused:
			if err := c.write(pendingFile(node), ""); err != nil {
				failed += plain.Sprintf("\n  %s: %v", node, err)
			}
		case running:
			if err := c.updateFaults(node, split); err != nil {
				failed += plain.Sprintf("\n  %s: %s", node, reason(err))
			}
		}
	}
	if failed != "" {
		return failf("the faults of these nodes could not be changed:%s\nCheck the cluster with: %s", failed, c.command("status"))
	}
	return nil
}

// updateResumed applies a partition or a heal that happened while the nodes were paused. It takes the
// lock, so a command that still saw a node paused has marked the node by then.
func (c *cluster) updateResumed(nodes nodeList) error {
	if err := c.openLocked(); err != nil {
		return err
	}
	split := c.currentPartition(c.processes())
	for _, node := range nodes {
		if !exists(c.path(pendingFile(node))) {
			continue
		}
		if err := c.updateFaults(node, split); err != nil {
			return failf("%s was resumed, but its faults could not be changed: %s", node, reason(err))
		}
		c.deleteFiles(pendingFile(node))
	}
	return nil
}

// reportFaults prints the partition, the limits, the other cut links, and the nodes that have other faults.
func (c *cluster) reportFaults() {
	procs := c.processes()
	split := c.currentPartition(procs)
	if split.exists() {
		c.printf("the network is partitioned: %s; end the partition with: %s", split, c.command("heal"))
	}
	isOther := func(f wire.Fault) bool { return f.Kind != faults.EntryLimit && (!split.exists() || !isPartitionCut(f)) }
	var faulty nodeList
	var links []string
	for _, node := range procs.running() {
		active, _ := c.faults(node)
		c.reportLimits(node, active)
		links = append(links, c.otherCuts(node, active, split)...)
		if slices.ContainsFunc(active, isOther) {
			faulty = append(faulty, node)
		}
	}
	if len(links) > 0 {
		c.printf("these links are cut: %s", listLinks(links))
	}
	if len(faulty) > 0 {
		c.printf("injected faults are active on %s; list them with: %s fault list, or end them with: %s", faulty, c.program(), c.command("heal"))
	}
}

func (c *cluster) partition(args []string) error {
	words := splitList(args)
	if len(words) == 0 {
		return usagef(`"partition" needs the nodes of one side, for example: partition n1,n2`)
	}
	if len(args) == 2 && len(splitList(args[:1])) > 1 && len(splitList(args[1:])) > 1 {
		return usagef(`"partition" takes only one side, and the other nodes form the second side: partition %s`, args[0])
	}
	if err := c.openLocked(); err != nil {
		return err
	}
	if err := c.checkRunning(); err != nil {
		return err
	}
	first, err := c.resolve(words)
	if err != nil {
		return err
	}
	split := partition{first, c.nodes.without(first...)}
	if !split.exists() {
		return failf("the list contains every node, so the other side would be empty. Name only one side, for example: %s", c.command("partition "+c.nodes[0]))
	}
	var ended []string
	for _, node := range c.processes().running() {
		active, err := c.faults(node)
		if err != nil {
			return failf("the network was not partitioned, because %s cannot inject faults: %s", node, reason(err))
		}
		ended = append(ended, c.otherCuts(node, active, split)...)
	}
	if err := c.write(".partition", split.String()+"\n"); err != nil {
		return err
	}
	if err := c.updateNodes(split); err != nil {
		return err
	}
	c.settle()
	c.printf("partitioned the network: %s", split)
	if len(ended) > 0 {
		c.printf("a partition replaces all earlier cuts, so these cuts have ended: %s", listLinks(ended))
	}
	c.printf("clients can still reach every node; the partition lasts for 24 hours, or until you run: %s", c.command("heal"))
	return nil
}

func (c *cluster) isolate(word string) error {
	if len(splitList([]string{word})) > 1 {
		return usagef(`"isolate" takes one node; to separate several nodes from the rest, use: partition %s`, word)
	}
	return c.partition([]string{word})
}

func (c *cluster) heal() error {
	if err := c.openLocked(); err != nil {
		return err
	}
	c.deleteFiles(".partition")
	if err := c.updateNodes(partition{}); err != nil {
		return err
	}
	c.printf("healed the network: no partition or other injected fault remains")
	c.settle()
	c.reportNoLeader()
	return nil
}
