package clusterctl

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"leasehold/internal/oserr"
	"leasehold/internal/plain"
	"leasehold/internal/redact"
	"leasehold/internal/serveraddr"
)

// This file keeps apart the clusters that share a machine, for example those of several students.

// Servers holds the addresses for a command that names no server.
type Servers struct {
	Addresses []string
	// Err is set if the addresses may lead to another cluster than the user means, and must not be used.
	Err error
	// Advice says what to do if none of the addresses responds.
	Advice string
	// RefusalAdvice says what to do if a node responds but cannot serve. It is empty without a local cluster.
	RefusalAdvice string
	// ElectionAdvice precedes RefusalAdvice if that node lacks only a leader. It is empty in automatic mode.
	ElectionAdvice string
}

// DefaultServers returns the nodes of the cluster that "leasehold cluster" would control. If there is no
// such cluster, it returns the addresses that a new cluster would have.
func DefaultServers(getenv func(string) string) Servers {
	c := cluster{Getenv: getenv}
	c.executable, _ = executable() // without it, the directory is relative to the working directory
	return c.defaultServers(allNodes)
}

func (c *cluster) defaultServers(machine func() []nodeProcess) (s Servers) {
	found := false
	if dir, err := canonical(c.clusterDirectory(c.Getenv)); err == nil {
		c.dir = dir
		found, _ = c.readSize() // an unrelated file with that name must not keep a command from working
	}
	if !found {
		s.Advice = fmt.Sprintf(`the default servers were tried; if no cluster is running, start one with "%s"`, c.command("start"))
		c.nodes = firstNodes(3)
		if s.Err = c.readBasePort(); s.Err != nil {
			return s
		}
	}
	s.Addresses = c.addresses(c.nodes)
	isNamed := c.Getenv(directoryVariable) != ""
	if isNamed && !found {
		s.Err = failf(`there is no cluster in %q, which LEASEHOLD_CLUSTER_DIR names. Correct the variable, or start that cluster with "%s".`,
			cmp.Or(c.dir, c.Getenv(directoryVariable)), c.command("start"))
		return s
	}
	if found {
		s.Advice = fmt.Sprintf(`no node of the cluster in %s served the request in time; to see why, run "%s"`, c.dir, c.command("status"))
		s.RefusalAdvice = fmt.Sprintf(`to see the nodes and the faults of the cluster, run "%s"`, c.command("status"))
		if c.is(manual) {
			s.ElectionAdvice = fmt.Sprintf(`in manual mode, only "%s" starts an election; `, c.command("timeout NODE"))
		}
		if given := c.Getenv(basePortVariable); given != "" && given != strconv.Itoa(c.basePort) {
			s.Err = failf("LEASEHOLD_BASE_PORT is %s, but the cluster in %q has the base port %d. Unset the variable, or select another cluster with LEASEHOLD_CLUSTER_DIR or --server.",
				given, c.dir, c.basePort)
			return s
		}
	}
	recorded := len(c.recordedProcesses(c.nodes))
	if found && recorded == len(c.nodes) {
		return s // searching all processes takes time
	}
	others := machine()
	isStopped := found && recorded == 0 && !slices.ContainsFunc(others, c.owns)
	if isStopped {
		s.Advice = fmt.Sprintf(`the nodes of the cluster in %s are not running; start them with "%s"`, c.dir, c.command("start"))
	}
	const remedy = "To use that address on purpose, set LEASEHOLD_SERVER or --server."
	for _, address := range s.Addresses {
		i := slices.IndexFunc(others, func(p nodeProcess) bool { return p.isLocal() && !c.owns(p) && p.listensOn(address) })
		switch {
		case i >= 0 && others[i].OtherUser != "":
			s.Err = failf("%s belongs to the cluster of user %s. %s", address, others[i].OtherUser, remedy)
		case i >= 0 && found:
			s.Err = failf("%s belongs to the cluster in %q, not to the cluster in %q. %s", address, filepath.Dir(others[i].data), c.dir, remedy)
		case isNamed && isStopped && listening(address):
			s.Err = failf("the cluster in %q is not running, and another program listens on %s. %s", c.dir, address, remedy)
		}
		if s.Err != nil {
			break
		}
	}
	return s
}

// listensOn reports whether connections to a loopback address reach this node. The command line alone does
// not show that, because a container has its own ports, although the host sees its processes.
func (p nodeProcess) listensOn(address string) bool {
	if p.address != address || inOtherNetwork(p.PID) {
		return false
	}
	// Only a refusal proves that nobody listens. A connection to a paused node can time out.
	return !oserr.Is(tryConnection(address), syscall.ECONNREFUSED)
}

// inOtherNetwork reports whether a process is known to be in another network namespace. On Linux, each
// namespace has its own files in /proc/PID/net, which, unlike /proc/PID/ns, every user may inspect.
func inOtherNetwork(pid int) bool {
	ours, _ := os.Stat("/proc/self/net/dev")
	alsoOurs, _ := os.Stat("/proc/thread-self/net/dev") // an emulated /proc may have new files for every path
	theirs, err := os.Stat(fmt.Sprintf("/proc/%d/net/dev", pid))
	return err == nil && os.SameFile(ours, alsoOurs) && !os.SameFile(ours, theirs)
}

// isLocal distinguishes a node of a local cluster from a service that runs under its own account. The
// directory of another user may be unreadable, so lab mode counts too.
func (p nodeProcess) isLocal() bool {
	lab, _ := p.flags.boolean("lab")
	return lab || p.hasClusterDirectory()
}

func (p nodeProcess) hasClusterDirectory() bool {
	return filepath.IsAbs(p.data) && exists(filepath.Join(filepath.Dir(p.data), "size"))
}

// readBasePort sets the base port for a new cluster.
func (c *cluster) readBasePort() error {
	given := cmp.Or(c.Getenv(basePortVariable), strconv.Itoa(defaultBasePort))
	if c.basePort, _ = strconv.Atoi(given); c.basePort < 1000 || c.basePort > 65000 || given != strconv.Itoa(c.basePort) {
		return failf("invalid LEASEHOLD_BASE_PORT %q: must be a number from 1000 to 65000", given)
	}
	return nil
}

// reportOtherClusters names the user's running clusters, because the default directory of an installed
// program changes with the working directory.
func (c *cluster) reportOtherClusters() {
	if c.Getenv(directoryVariable) != "" {
		return
	}
	var dirs []string
	for _, p := range allNodes() {
		if dir := filepath.Dir(p.data); p.OtherUser == "" && exists(filepath.Join(dir, "size")) && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
			c.notef("you have a running cluster in another directory: %s", c.command("status", directoryVariable, dir))
		}
	}
}

// checkPorts fails if the port of any of these nodes is in use.
func (c *cluster) checkPorts(nodes nodeList) error {
	// A node that the user has just killed keeps its port until its last thread has exited.
	var patience time.Duration
	if slices.ContainsFunc(nodes, func(node string) bool { return exists(c.path(node + ".pid")) }) {
		patience = 2 * time.Second
	}
	if !exists(c.path("size")) {
		nodes = c.withSurvivors(nodes, allNodes())
	}
	var taken nodeList
	if c.await(patience, func() bool { taken = c.takenPorts(nodes); return len(taken) == 0 }) {
		return nil
	}
	message := plain.Lines("nothing was started, because ports on 127.0.0.1 are in use:\n")
	others := allNodes()
	for _, node := range taken {
		message += plain.Sprintf("  %d: %s\n", c.port(node), c.describeListener(node, others))
	}
	message += plain.Sprintf("Requests to these ports, such as http://%s/, do not reach your cluster.\n", c.address(taken[0]))

	free := directory{basePort: c.basePort + 100}
	for free.basePort < min(c.basePort+10000, 65000) && len(free.takenPorts(free.withSurvivors(c.nodes, others))) > 0 {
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

// withSurvivors returns the nodes of a new cluster, and the live nodes of any other local cluster with the
// same base port. Their ports must be free too, because they would take the new nodes for their dead members.
func (d *directory) withSurvivors(nodes nodeList, machine []nodeProcess) nodeList {
	return possibleNodes.where(func(node string) bool {
		return nodes.has(node) || slices.ContainsFunc(machine, func(p nodeProcess) bool {
			isScripted := p.flags.value("lab-control") != "" || p.hasClusterDirectory()
			return isScripted && p.id == node && p.listensOn(d.address(node))
		})
	})
}

func (d *directory) takenPorts(nodes nodeList) nodeList {
	return nodes.where(func(node string) bool { return listening(d.address(node)) })
}

// describeListener says which process listens on the port of a node, and how to stop it.
func (c *cluster) describeListener(node string, others []nodeProcess) string {
	for _, p := range others {
		switch dir := filepath.Dir(p.data); {
		case !p.listensOn(c.address(node)):
		case p.OtherUser != "":
			return fmt.Sprintf("a node of the cluster of user %s (process %d)", p.OtherUser, p.PID)
		case exists(filepath.Join(dir, "size")):
			return fmt.Sprintf("node %s of the cluster in %s (process %d); stop that cluster with: %s", p.id, dir, p.PID, c.command("stop", directoryVariable, dir))
		case p.Paused: // it would not act on SIGTERM
			return fmt.Sprintf("paused node %s with the data directory %s (process %d); stop it with: kill -9 %[3]d", p.id, p.data, p.PID)
		default:
			return fmt.Sprintf("node %s with the data directory %s (process %d); stop it with: kill %[3]d", p.id, p.data, p.PID)
		}
	}
	if gateway := c.describeGatewayAt(c.address(node)); gateway != "" {
		return gateway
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

// reportOtherServers warns if a variable sends the user's commands to another cluster, which may be a real one.
func (c *cluster) reportOtherServers() {
	servers := strings.TrimSpace(c.Getenv(serversVariable))
	own := append(c.addresses(possibleNodes), c.gatewayAddress())
	isOther := func(text string) bool {
		server, _ := serveraddr.Parse(text, "http") // an invalid server has no address
		return !slices.Contains(own, strings.Replace(strings.ToLower(server.Address), "localhost:", "127.0.0.1:", 1))
	}
	if servers == "" || !slices.ContainsFunc(strings.Split(servers, ","), isOther) {
		return
	}
	remedy := "unset " + serversVariable
	if onWindows {
		remedy = "Remove-Item Env:" + serversVariable
	}
	c.notef("warning: commands and clients will not use this cluster, because %s is %q. To change that, run: %s", serversVariable, redact.Address(servers), remedy)
}

// reportPorts tells the user of a cluster with other ports than the default how to reach it.
func (c *cluster) reportPorts() {
	if c.basePort == defaultBasePort || c.Getenv(serversVariable) != "" {
		return
	}
	c.notef("the manual uses the ports 8001, 8002, …; with curl, use %d, %d, … instead", c.basePort+1, c.basePort+2)
	if c.Getenv(directoryVariable) == "" {
		c.notef("the following variable is optional here, but programs that use a client library need it")
	}
	line := assignment(serversVariable, strings.Join(c.addresses(c.nodes), ","))
	if !onWindows {
		line = "export " + line
	}
	c.printf("to use this cluster with %s: %s", c.program(), line)
}
