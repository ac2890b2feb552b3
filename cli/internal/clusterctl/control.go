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
	if !slices.Contains([]string{"kill", "pause", "resume", "start", "status"}, action) {
		return usagef("invalid action %q: expected kill, pause, resume, start or status", action)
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
	c.givenFlags = nil // this process has inherited them from another node, whose flags may differ
	if s, ok := c.loadSettings(node); ok {
		c.binary = s.binary
	} else if len(procs.running()) == 0 {
		return failf("%s was not started, because the cluster has been stopped", node) // while this command was waiting
	}
	if !isExecutable(c.binary) {
		return failf("%s was not started, because %s is not an executable file", node, c.binary)
	}
	if err := c.checkPorts(nodeList{node}); err != nil {
		return err
	}
	if err := c.launch(node, procs, c.currentPartition(procs)); err != nil {
		return err
	}
	c.unlock()
	responds := c.await(15*time.Second, func() bool { return c.exited().has(node) || c.probe(node, "/livez") })
	switch {
	case c.exited().has(node):
		return failf("%s", c.whyExited(node))
	case responds:
		c.printf("started %s at http://%s", node, c.address(node))
	default:
		c.printf("started %s, but it does not respond yet; see %s", node, c.path(node+".log"))
	}
	return nil
}
