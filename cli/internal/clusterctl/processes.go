package clusterctl

import (
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"leasehold/internal/process"
)

// The states of a node. The package comment defines them.
const (
	running = "running"
	paused  = "paused"
	dead    = "dead"
	stopped = "stopped"
)

// nodeProcess is a process whose command line has the form that localcluster.ServeArgs produces.
type nodeProcess struct {
	process.Info
	id, address, data string
	flags             flagList // the arguments after the value of --cluster
}

// parseNode interprets the arguments of a process from position at, where "serve" must be.
func parseNode(info process.Info, at int) (nodeProcess, bool) {
	if at < 1 || len(info.Args) < at+9 {
		return nodeProcess{}, false
	}
	a := info.Args[at:]
	ok := a[0] == "serve" && a[1] == "--id" && a[3] == "--address" && a[5] == "--data" && a[7] == "--cluster"
	return nodeProcess{Info: info, id: a[2], address: a[4], data: a[6], flags: a[9:]}, ok
}

// findNode describes the process with this ID if it is a node, or a script or tool that runs a node.
func findNode(pid int) (nodeProcess, bool) {
	info, _ := process.Find(pid)
	return parseNode(info, slices.Index(info.Args, "serve"))
}

// allNodes returns the nodes on this machine, in any cluster.
func allNodes() (nodes []nodeProcess) {
	all, _ := process.All() // launch refuses a system on which this fails
	for _, info := range all {
		if p, ok := parseNode(info, 1); ok {
			nodes = append(nodes, p)
		}
	}
	return nodes
}

// owns reports whether a process is a node of this directory, even if the directory was deleted.
func (d *directory) owns(p nodeProcess) bool {
	return possibleNodes.has(p.id) && filepath.IsAbs(p.data) && filepath.Base(p.data) == p.id && d.isAt(filepath.Dir(p.data))
}

// isAt reports whether an absolute path names this directory.
func (d *directory) isAt(path string) bool {
	if path == d.dir {
		return true
	}
	// On macOS and Windows, paths that differ in case name the same directory.
	theirs, _ := os.Stat(path)
	ours, _ := os.Stat(d.dir)
	return os.SameFile(theirs, ours)
}

// processSet holds the processes of a cluster at one moment, by node ID.
type processSet map[string]nodeProcess

// live returns the nodes that are running or paused.
func (s processSet) live() nodeList { return slices.Sorted(maps.Keys(s)) }

// running returns the nodes that are live and not paused.
func (s processSet) running() nodeList {
	return s.live().where(func(node string) bool { return !s[node].Paused })
}

// processes finds the processes of the cluster's nodes.
func (d *directory) processes() processSet { return d.processesOf(d.nodes) }

// processesOf finds the processes of these nodes. It searches the whole machine for a node unless its pid
// file names the node itself: the file may be missing, process IDs are reused, and LEASEHOLD may be a
// script that runs the node as its child. Such a script stands for the node only while it has no child.
func (d *directory) processesOf(nodes nodeList) processSet {
	found := d.recordedProcesses(nodes)
	missing := nodes.where(func(node string) bool { p, ok := found[node]; return !ok || p.Args[1] != "serve" })
	if len(missing) > 0 {
		for _, p := range allNodes() {
			if missing.has(p.id) && d.owns(p) {
				found[p.id] = p
			}
		}
	}
	return found
}

// recordedProcesses returns the processes that the pid files of these nodes name correctly. After the
// directory was moved, a paused node still names the old path, but it locks the data at the new path.
func (d *directory) recordedProcesses(nodes nodeList) processSet {
	found := processSet{}
	for _, node := range nodes {
		recorded, _, _ := strings.Cut(d.text(node+".pid"), " ")
		if pid, err := strconv.Atoi(recorded); err == nil {
			if p, ok := findNode(pid); ok && p.id == node && (d.owns(p) || !exists(p.data) && d.inUse(node)) {
				found[node] = p
			}
		}
	}
	return found
}

func (d *directory) state(procs processSet, node string) string {
	p, live := procs[node]
	switch {
	case live && p.Paused:
		return paused
	case live:
		return running
	case exists(d.path(node+".pid")) && !strings.HasSuffix(d.text(node+".pid"), "stopping"):
		return dead
	}
	return stopped
}

// checkNoOrphans fails if nodes are still running after their cluster directory, or its file size, was deleted.
func (c *cluster) checkNoOrphans() error {
	procs := c.processesOf(possibleNodes)
	var orphans []string
	for _, node := range procs.live() {
		orphans = append(orphans, fmt.Sprintf("%s (process %d)", node, procs[node].PID))
	}
	if len(orphans) == 0 {
		return nil
	}
	return failf(`%s, but these nodes are still running: %s
To stop all nodes now, including paused ones: %s`, c.describeLoss(), strings.Join(orphans, ", "), c.command("stop"))
}

// describeLoss says what is gone from a cluster directory that lacks the file size.
func (d *directory) describeLoss() string {
	if len(d.existing(possibleNodes...)) > 0 {
		return "the file " + d.path("size") + " is missing"
	}
	return "the directory " + d.dir + " was deleted"
}

// awaitExit waits for nodes to exit, and returns the processes that they still have after the limit.
func (c *cluster) awaitExit(limit time.Duration, procs processSet) (left processSet) {
	if !c.await(limit, func() bool { left = c.processesOf(procs.live()); return len(left) == 0 }) {
		return left
	}
	// A process loses its command line before its last thread has closed its files.
	c.await(2*time.Second, func() bool {
		return !slices.ContainsFunc(procs.live(), func(node string) bool { return c.inUse(node) || listening(procs[node].address) })
	})
	return nil
}

// listening reports whether a process accepts connections at a loopback address. Windows takes long to
// refuse a connection, whereas even a paused process accepts it immediately.
func listening(address string) bool { return tryConnection(address) == nil }

// tryConnection opens a connection to a loopback address, and closes it again.
func tryConnection(address string) error {
	conn, err := net.DialTimeout("tcp", address, 100*time.Millisecond)
	if err == nil {
		conn.Close()
	}
	return err
}
