package clusterctl

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file keeps apart the clusters that share a machine, for example those of several students.

// Servers holds the addresses for a command that names no server.
//
// Another local cluster may be listening there. That is an error if it has taken the ports of the user's
// own cluster and belongs to someone else. Otherwise it may be intended, and causes a warning.
type Servers struct {
	Addresses []string
	Warning   string
	Err       error
}

// DefaultServers returns the nodes of the cluster that "leasehold cluster" would control, or the default
// ports if there is no such cluster.
func DefaultServers(getenv func(string) string) Servers {
	path, _ := executable() // without it, the directory is relative to the working directory
	return serversIn(invocation{executable: path}.clusterDirectory(getenv), allNodes())
}

func serversIn(dir string, machine []nodeProcess) (s Servers) {
	var d directory
	var err error
	found := false
	if d.dir, err = canonical(dir); err == nil {
		found, _ = d.readSize() // an unrelated file with that name must not keep a command from working
	}
	if !found {
		d.nodes, d.basePort = firstNodes(3), defaultBasePort
	}
	s.Addresses = d.addresses(d.nodes)
	for _, p := range machine {
		// A node outside lab mode may be a service that runs under its own account.
		if lab, _ := p.flags.boolean("lab"); !lab || !slices.Contains(s.Addresses, p.address) || d.owns(p) {
			continue
		}
		const remedy = "To use that cluster on purpose, set LEASEHOLD_SERVER or --server."
		switch {
		case p.OtherUser != "" && found:
			return Servers{Addresses: s.Addresses, Err: failf("%s, an address of your cluster in %s, now belongs to the cluster of user %s. %s", p.address, d.dir, p.OtherUser, remedy)}
		case p.OtherUser != "":
			s.Warning = fmt.Sprintf("%s belongs to the cluster of user %s. %s", p.address, p.OtherUser, remedy)
		case found:
			s.Warning = fmt.Sprintf("%s belongs to the cluster in %q, not to the cluster in %q. %s", p.address, filepath.Dir(p.data), d.dir, remedy)
		}
	}
	return s
}

// checkPorts fails if the port of any of these nodes is in use.
func (c *cluster) checkPorts(nodes nodeList) error {
	// A node that the user has just killed keeps its port until its last thread has exited.
	var patience time.Duration
	if slices.ContainsFunc(nodes, func(node string) bool { return exists(c.path(node + ".pid")) }) {
		patience = 2 * time.Second
	}
	var taken nodeList
	if c.await(patience, func() bool { taken = c.takenPorts(nodes); return len(taken) == 0 }) {
		return nil
	}
	message := "nothing was started, because ports on 127.0.0.1 are in use:\n"
	others := allNodes()
	for _, node := range taken {
		message += fmt.Sprintf("  %d: %s\n", c.port(node), c.describeListener(node, others))
	}
	message += fmt.Sprintf("Requests to these ports, such as http://%s/, do not reach your cluster.\n", c.address(taken[0]))

	free := directory{basePort: c.basePort + 100}
	for free.basePort < min(c.basePort+10000, 65000) && len(free.takenPorts(c.nodes)) > 0 {
		free.basePort += 100
	}
	port := strconv.Itoa(free.basePort)
	if !exists(c.path("size")) {
		return failf("%sFree these ports, or use different ones: %s", message, c.command("start "+strconv.Itoa(len(c.nodes)), basePortVariable, port))
	}
	return failf(`%sFree these ports, or use different ones. An existing cluster cannot move to other ports.
To delete it and start again: %s
To keep it and start another: %s`, message, c.startOver(min(max(len(c.nodes), 3), 5), basePortVariable, port),
		c.command("start", basePortVariable, port, directoryVariable, c.dir+"-2"))
}

func (d *directory) takenPorts(nodes nodeList) nodeList {
	return nodes.where(func(node string) bool { return listening(d.address(node)) })
}

// describeListener says which process listens on the port of a node, and how to stop it.
func (c *cluster) describeListener(node string, others []nodeProcess) string {
	for _, p := range others {
		switch dir := filepath.Dir(p.data); {
		case p.address != c.address(node):
		case p.OtherUser != "":
			return fmt.Sprintf("a node of the cluster of user %s (process %d)", p.OtherUser, p.PID)
		case exists(filepath.Join(dir, "size")):
			return fmt.Sprintf("node %s of the cluster in %s (process %d); stop that cluster with: %s", p.id, dir, p.PID, c.command("stop", directoryVariable, dir))
		default:
			return fmt.Sprintf("node %s with the data directory %s (process %d); stop it with: kill %[3]d", p.id, p.data, p.PID)
		}
	}
	what, finder := "", "ss -ltnp (on macOS: lsof -nP -iTCP -sTCP:LISTEN)"
	if status, ok := c.statuses(nodeList{node})[node]; ok {
		what = fmt.Sprintf("leasehold node %q, ", status.ID)
	}
	if onWindows {
		finder = "netstat -ano"
	}
	return fmt.Sprintf("%sa process that %s did not start; find it with: %s", what, c.self(), finder)
}

// reportPorts tells the user of a cluster with other ports than the default how to reach it.
func (c *cluster) reportPorts() {
	if c.basePort == defaultBasePort || c.Getenv("LEASEHOLD_SERVER") != "" {
		return
	}
	c.notef("the manual uses the ports 8001, 8002, …; with curl and in the browser, use %d, %d, … instead", c.basePort+1, c.basePort+2)
	line := assignment("LEASEHOLD_SERVER", strings.Join(c.addresses(c.nodes), ","))
	if !onWindows {
		line = "export " + line
	}
	users := "the client libraries"
	if c.Getenv(directoryVariable) != "" { // another terminal would not find the directory
		users = c.program()
	}
	c.printf("to use this cluster with %s: %s", users, line)
}
