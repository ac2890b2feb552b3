package clusterctl

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"leasehold/internal/process"
)

// This file has the commands kill, pause and resume. Each of them checks all its nodes before it signals
// any, and signals all of them before it waits for any.

// liveTargets opens the cluster, and returns the nodes that the words name. All of them must be live.
func (c *cluster) liveTargets(command string, words []string) (nodes nodeList, procs processSet, err error) {
	if len(words) == 0 {
		return nil, nil, usagef("%q needs one or more node IDs, for example n2 or n2,n3", command)
	}
	// A single unknown word is reported later, together with the nodes of the cluster.
	if invalid := nodeList(words).where(func(word string) bool { return !isNodeWord(word) }); len(invalid) > 0 && len(words) > 1 {
		return nil, nil, usagef("%q is not a node ID, such as n2", invalid[0])
	}
	if err := c.open(); err != nil {
		return nil, nil, err
	}
	if command == "resume" {
		nodes, err = c.resolveIDs(command, words, paused)
	} else {
		nodes, err = c.resolve(words)
	}
	if err != nil {
		return nil, nil, err
	}
	// This call takes the lock. It therefore follows the wait for an election, and precedes the search for processes.
	if err := c.forgetEndedPartition(); err != nil {
		return nil, nil, err
	}
	procs = c.processesOf(nodes)
	if down := nodes.without(procs.live()...); len(down) > 0 {
		if len(nodes) > 1 {
			return nil, nil, failf("nothing happened, because %s is not running", down[0])
		}
		return nil, nil, failf("%s is not running", down[0])
	}
	return nodes, procs, nil
}

func (c *cluster) kill(args []string) error {
	if err := c.killNodes(args); err != nil {
		return err
	}
	c.reportNoLeader()
	c.reportWebUI("the web UI is still available at")
	return nil
}

func (c *cluster) killNodes(args []string) error {
	nodes, procs, err := c.liveTargets("kill", splitList(args))
	if err != nil {
		return err
	}
	if err := c.killProcesses(procs); err != nil {
		return err
	}
	how := "kill -9"
	if onWindows {
		how = "process"
	}
	for _, node := range nodes {
		c.printf("killed %s (%s %d); start it again with: %s", node, how, procs[node].PID, c.command("start "+node))
	}
	return nil
}

// killProcesses kills nodes, and waits until they have exited.
func (c *cluster) killProcesses(procs processSet) error {
	cause := ""
	for node, p := range procs {
		if err := process.Kill(p.PID); err != nil { // harmless if the process has just exited
			cause = fmt.Sprintf(" (%v)", err)
		}
		if script, ok := c.recordedProcesses(nodeList{node})[node]; ok && script.Args[1] != "serve" {
			_ = process.Kill(script.PID) // it may exit together with its child
		}
	}
	if left := c.awaitExit(5*time.Second, procs); len(left) > 0 {
		return failf("these nodes are still running after kill -9: %s%s", left.live(), cause)
	}
	return nil
}

func (c *cluster) pause(args []string) error {
	if err := c.pauseNodes(args); err != nil {
		return err
	}
	c.reportNoLeader()
	c.reportWebUI("the web UI is still available at")
	return nil
}

var secondsFormat = regexp.MustCompile(`^[0-9]{1,6}(\.[0-9]{1,3})?$`)

func (c *cluster) pauseNodes(args []string) error {
	seconds := ""
	if last := len(args) - 1; last > 0 && !slices.ContainsFunc(splitList(args[last:]), isNodeWord) {
		args, seconds = args[:last], args[last]
	}
	if seconds != "" && !secondsFormat.MatchString(seconds) {
		return usagef("SECONDS must be a number such as 5 or 0.5, not %q", seconds)
	}
	nodes, procs, err := c.liveTargets("pause", splitList(args))
	if err != nil {
		return err
	}
	if already := nodes.without(procs.running()...); len(already) > 0 {
		return failf("nothing happened, because %s is already paused; resume it with: %s", already[0], c.command("resume "+already[0]))
	}
	c.cancelWakers(nodes)
	for _, node := range nodes {
		if err := process.Pause(procs[node].PID); err != nil {
			return fmt.Errorf("pause %s: %w", node, err)
		}
	}
	c.await(time.Second, func() bool { return len(c.processesOf(nodes).running()) == 0 })
	for _, node := range nodes {
		if seconds == "" {
			c.printf("paused %s; resume it with: %s", node, c.command("resume "+node))
			continue
		}
		waker := c.detached(c.executable, "cluster", wakeOption, c.path(node), strconv.Itoa(procs[node].PID), seconds+"s")
		waker.Dir = filepath.Dir(c.executable) // so that the user can delete the working directory
		if err := waker.Start(); err != nil {
			return failf("%s is paused, but will not resume automatically: %v. Resume it with: %s", node, err, c.command("resume "+node))
		}
		c.printf("paused %s; it resumes automatically after %s s", node, seconds)
	}
	return nil
}

// wake runs in a process of its own, and resumes a node after a timed pause. Its arguments are the node's
// data directory, its process ID and the duration. It exits early if that process is no longer paused.
func (c *cluster) wake(args []string) error {
	if len(args) != 3 {
		return usagef("unknown command %q", wakeOption)
	}
	node := filepath.Base(args[0])
	pid, _ := strconv.Atoi(args[1])
	duration, _ := time.ParseDuration(args[2])
	ended := func() bool {
		p, ok := findNode(pid)
		return !ok || !p.Paused || p.id != node || !c.owns(p)
	}
	if c.await(duration, ended) || c.ctx.Err() != nil {
		return nil
	}
	if err := process.Resume(pid); err != nil {
		return err
	}
	return c.updateResumed(nodeList{node})
}

// cancelWakers kills the processes that wait to end an earlier pause of these nodes. A waker only polls,
// so it could miss that its pause has ended, and would then cut the next pause short.
func (c *cluster) cancelWakers(nodes nodeList) {
	all, _ := process.All()
	for _, p := range all {
		for _, node := range nodes {
			if len(p.Args) == 6 && slices.Equal(p.Args[1:4], []string{"cluster", wakeOption, c.path(node)}) {
				_ = process.Kill(p.PID) // it may have just exited
			}
		}
	}
}

func (c *cluster) resume(args []string) error {
	nodes, procs, err := c.liveTargets("resume", splitList(args))
	if err != nil {
		return err
	}
	for _, node := range procs.running() {
		c.printf("%s is not paused", node)
	}
	nodes = nodes.without(procs.running()...)
	for _, node := range nodes {
		if err := process.Resume(procs[node].PID); err != nil {
			return fmt.Errorf("resume %s: %w", node, err)
		}
	}
	if err := c.updateResumed(nodes); err != nil {
		return err
	}
	for _, node := range nodes {
		c.printf("resumed %s", node)
	}
	c.settle()
	return nil
}
