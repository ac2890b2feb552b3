package clusterctl

import (
	"slices"
	"strconv"
	"time"
)

// callerVariable holds the process ID of the node that runs the command control.
const callerVariable = "LEASEHOLD_CALLER_PID"

// control is the command that a node runs for POST /v1/control; see package httpapi/internal/control. It
// performs an action, and then prints the state of the node's process as the last line. It needs no leader
// and no API key.
func (c *cluster) control(args []string) error {
	if len(args) < 2 || len(args) > 3 {
		return usagef(`"control" needs an action and a node ID, for example: control kill n2`)
	}
	action, node := args[0], args[1]
	if !slices.Contains([]string{"kill", "pause", "resume", "start", "status", "manual", "automatic"}, action) {
		return usagef("invalid action %q: expected kill, pause, resume, start, status, manual or automatic", action)
	}
	if len(args) == 3 && (action != "pause" || slices.ContainsFunc(splitList(args[2:]), isNodeWord)) {
		return usagef(`too many arguments after "control %s"`, action)
	}
	if err := c.checkCaller(); err != nil {
		return err
	}
	open := c.openLocked // several nodes may run this command concurrently
	if action == "status" {
		open = c.open
	}
	err := open()
	switch {
	case err != nil:
	case !c.nodes.has(node):
		err = c.unknownNode(node)
	case action == "kill":
		err = c.killNodes(args[1:])
	case action == "pause":
		err = c.pauseNodes(args[1:])
	case action == "resume":
		err = c.resume(args[1:])
	case action == "start":
		err = c.startAgain(node)
	case action == "manual", action == "automatic":
		err = c.switchMode(action)
	}
	if err == nil {
		c.printf("%s", c.state(c.processesOf(nodeList{node}), node))
	}
	return err
}

// checkCaller fails if a node of another cluster has run this command. Such a node means its own n2, but
// its environment or the default may name this directory.
func (c *cluster) checkCaller() error {
	if c.Getenv(callerVariable) == "" {
		return nil
	}
	pid, _ := strconv.Atoi(c.Getenv(callerVariable))
	if p, ok := findNode(pid); ok && c.owns(p) {
		return nil
	}
	return failf("nothing happened, because the node that received the request does not belong to the cluster in %s. Only the nodes that %s has started can be controlled.", c.dir, c.self())
}

// startAgain starts a node with the program and the flags of its last process, and waits until it
// responds. Unlike start, it does not wait for a leader, which there may never be.
func (c *cluster) startAgain(node string) error {
	procs := c.processes()
	if procs.live().has(node) {
		c.printf("%s is already running", node)
		return nil
	}
	if _, saved := c.loadSettings(node); !saved && len(procs.running()) == 0 {
		return failf("%s was not started, because the cluster has been stopped", node) // while this command was waiting
	}
	if err := c.checkRelaunch(nodeList{node}, procs); err != nil {
		return err
	}
	return c.relaunch(nodeList{node}, procs)
}

// switchMode restarts the whole cluster in manual or in automatic mode. Unlike restart, it keeps the program
// and the flags of each node. It holds the lock until the new processes exist, so concurrent switches take
// effect one after the other.
func (c *cluster) switchMode(name string) error {
	c.wanted[manual] = name == string(manual)
	procs := c.processes()
	switch {
	case len(procs) == 0:
		return failf("the mode was not changed, because the cluster has been stopped") // while this command was waiting
	case c.is(manual) == c.willBe(manual):
		c.printf("the cluster is already in %s mode", name)
		return nil
	}
	// An error can reach the caller only before the caller is stopped.
	if err := c.checkRelaunch(c.nodes, procs); err != nil {
		return err
	}
	if err := c.shutDown(procs); err != nil {
		return err
	}
	c.deleteFiles(filesOfLiveCluster...)
	if err := c.saveModes(); err != nil {
		return err
	}
	return c.relaunch(c.nodes, nil)
}

// useSavedSettings makes the next launch use the program and the flags of a node's last process.
func (c *cluster) useSavedSettings(node string) {
	c.givenFlags = nil // this process has inherited them from another node, whose flags may differ
	if s, ok := c.loadSettings(node); ok {
		c.binary = s.binary
	}
}

// checkRelaunch fails if one of the nodes could not be started with its saved settings.
func (c *cluster) checkRelaunch(nodes nodeList, procs processSet) error {
	for _, node := range nodes {
		c.useSavedSettings(node)
		if !isExecutable(c.binary) {
			return failf("%s was not started, because %s is not an executable file", node, c.binary)
		}
		if err := c.checkModes(c.chooseSettings(node, procs).flags); err != nil {
			return failf("nothing happened, because of %s: %v", node, err)
		}
	}
	return c.checkPorts(nodes.without(procs.live()...))
}

// relaunch starts nodes with their saved settings, releases the lock, and waits until the nodes respond.
func (c *cluster) relaunch(nodes nodeList, procs processSet) error {
	split := c.currentPartition(procs)
	for _, node := range nodes {
		c.useSavedSettings(node)
		if err := c.launch(node, procs, split); err != nil {
			return err
		}
	}
	c.unlock()
	defer c.reportOldPrograms()
	silent := nodes
	c.await(15*time.Second, func() bool {
		silent = silent.without(c.exited()...).where(func(node string) bool { return !c.probe(node, "/livez") })
		return len(silent) == 0
	})
	for _, node := range nodes {
		switch {
		case c.exited().has(node):
			return failf("%s", c.whyExited(node))
		case silent.has(node):
			c.printf("started %s, but it does not respond yet; see %s", node, c.path(node+".log"))
		default:
			c.printf("started %s at http://%s", node, c.address(node))
		}
	}
	return nil
}
