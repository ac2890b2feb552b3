package clusterctl

import (
	"fmt"
	"strings"
	"time"

	"leasehold/internal/process"
)

func (c *cluster) stop(args []string) error {
	if len(args) > 0 {
		return usagef(`"stop" stops the whole cluster and takes no argument; to crash one node: %s`, c.command("kill NODE"))
	}
	if err := c.lockIfExists(); err != nil {
		return err
	}
	found, err := c.load()
	if err != nil {
		return err
	}
	c.stopGateway()
	if !found {
		if c.nodes = c.processesOf(possibleNodes).live(); len(c.nodes) == 0 {
			c.printf("there is no cluster in %s", c.dir)
			c.reportOtherClusters()
			return nil
		}
		c.printf("%s, but these nodes are still running: %s", c.describeLoss(), c.nodes)
	}
	procs := c.processes()
	split := c.currentPartition(procs)
	if err := c.shutDown(procs); err != nil {
		return err
	}
	// A node that was started with more privileges can be invisible, but it still locks its data.
	hidden := c.nodes.where(func(node string) bool { return exists(c.path(node + ".pid")) })
	if !c.await(2*time.Second, func() bool { hidden = hidden.where(c.inUse); return len(hidden) == 0 }) {
		return failf("cannot stop %s: the data is in use by a process that %s cannot find. If an administrator has started the cluster, stop it as an administrator.", hidden, c.self())
	}
	if len(procs) > 0 {
		c.printf("stopped %s", procs.live())
	} else {
		c.printf("no node was running")
	}
	if split.exists() {
		c.printf("the partition %s has ended", split)
	}
	if found {
		c.reportForgottenFlags()
		for _, node := range c.nodes {
			c.deleteFiles(node+".pid", node+".flags")
		}
		c.deleteFiles(filesOfLiveCluster...)
	}
	return nil
}

// filesOfLiveCluster lists the files that lose their meaning when the cluster is stopped, apart from
// those of single nodes.
var filesOfLiveCluster = func() []string {
	names := []string{".cluster.host", ".partition"}
	for _, node := range possibleNodes {
		names = append(names, pendingFile(node))
	}
	return names
}()

// shutDown stops nodes gracefully, and kills those that take too long.
func (c *cluster) shutDown(procs processSet) error {
	if err := c.forgetEndedPartition(); err != nil {
		return err
	}
	for node, p := range procs {
		// If this command is interrupted, the marker distinguishes a stopped node from a crashed node.
		if exists(c.path(node + ".pid")) {
			_ = c.write(node+".pid", fmt.Sprintf("%d stopping\n", p.PID)) // a full disk must not prevent a stop
		}
		// Errors are ignored, because the process may have just exited. If it has not, it is reported below.
		_ = process.Resume(p.PID)
		_ = process.Terminate(p.PID)
	}
	left := c.awaitExit(10*time.Second, procs)
	if len(left) == 0 || c.ctx.Err() != nil {
		return c.ctx.Err()
	}
	c.printf("still running after 10 seconds, sending kill -9 to: %s", left.live())
	return c.killProcesses(left)
}

func (c *cluster) wipe() error {
	if err := c.lockIfExists(); err != nil {
		return err
	}
	if found, err := c.load(); err != nil {
		return err
	} else if !found {
		if err := c.checkNoOrphans(); err != nil {
			return err
		}
		// Without the file size, nothing proves that this command has created the data.
		if kept := possibleNodes.where(c.hasData); len(kept) > 0 {
			c.printf("the data of %s was kept, because %s; to discard it, remove the directories and files of these nodes yourself", kept, c.describeLoss())
			return nil
		}
		c.printf("there is no cluster in %s", c.dir)
		c.reportOtherClusters()
		return nil
	}
	live := c.processes().live()
	if busy := c.nodes.where(func(node string) bool { return live.has(node) || c.inUse(node) }); len(busy) > 0 {
		return failf("still running: %s. Stop the cluster first: %s", busy, c.command("stop"))
	}
	c.stopGateway()
	for _, node := range c.nodes {
		c.deleteNode(node, c.owner(node))
	}
	c.deleteFiles(filesOfLiveCluster...)
	c.deleteFiles(slow.file(), manual.file(), "size")
	if exists(c.path("size")) {
		return failf("cannot delete %s; check who owns the directory", c.path("size"))
	}
	c.unlock()
	message := "deleted the cluster in " + c.dir
	if exists(c.dir) {
		message += "; the directory was kept because it contains other files"
	}
	if kept := c.existing(possibleNodes...); len(kept) > 0 {
		message += " (see " + strings.Join(kept, ", ") + ")"
	}
	c.printf("%s", message)
	return nil
}
