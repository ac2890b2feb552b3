package clusterctl

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"leasehold/client/localcluster"
	"leasehold/internal/process"
)

// parseStart sets c.wanted from the arguments of start or restart, and returns the other words.
func (c *cluster) parseStart(command string, args []string) (words []string, err error) {
	for _, word := range splitList(args) {
		switch {
		case c.parseMode(word):
		case strings.HasPrefix(word, "-"):
			return nil, usagef("unknown option %q: %q accepts --slow, --no-slow, --manual and --no-manual; put flags for the nodes in LEASEHOLD_SERVE_FLAGS", word, command)
		default:
			words = append(words, word)
		}
	}
	if len(words) > 1 && (command == "restart" || slices.ContainsFunc(words, isNumber)) {
		return nil, usagef("too many arguments after %q", command)
	}
	if len(c.wanted) > 0 && len(words) > 0 && !isNumber(words[0]) {
		return nil, usagef("a mode applies to the whole cluster, so it cannot be changed for %s alone", nodeList(words))
	}
	return words, nil
}

func isNumber(word string) bool { return strings.Trim(word, "0123456789") == "" }

func (c *cluster) start(args []string) error {
	words, err := c.parseStart("start", args)
	if err != nil {
		return err
	}
	for _, word := range words {
		if !slices.Contains([]string{"3", "4", "5"}, word) && !isNodeWord(word) {
			return usagef("invalid argument %q: expected a cluster size (3, 4 or 5) or a node ID (n1, n2, …)", word)
		}
	}
	if err := c.checkBinary(); err != nil {
		return err
	}
	if len(words) == 0 {
		words = []string{"0"} // the size of the existing cluster, or the default
	}
	if size, err := strconv.Atoi(words[0]); err == nil {
		if err := c.startAll(size); err != nil {
			return err
		}
		c.reportOtherServers()
		return nil
	}
	if err := c.openLocked(); err != nil {
		return err
	}
	nodes, err := c.resolveIDs("start", words, dead, stopped)
	if err != nil {
		return err
	}
	return c.startNodes(nodes)
}

// startAll starts the nodes of the existing cluster that are not live, or else a new cluster. size is
// the number of nodes that the user has named, or 0.
func (c *cluster) startAll(size int) error {
	if err := c.readBasePort(); err != nil {
		return err
	}
	if err := c.lock(); err != nil {
		return err
	}
	found, err := c.load()
	if err != nil {
		return err
	}
	if !found {
		c.nodes = firstNodes(cmp.Or(size, 3))
		for _, m := range modes {
			if _, given := c.wanted[m]; !given {
				c.wanted[m] = false // a deleted cluster may have left the mode's file
			}
		}
		if err := cmp.Or(c.checkNoOrphans(), c.checkNames()); err != nil {
			return err
		}
		return c.startNodes(c.nodes)
	}

	if size != 0 && size != len(c.nodes) {
		return failf(`the cluster in %s has size %d and cannot be started with %d nodes.
To start it as it is:         %s
To add a node:                %s
To delete it and start again: %s`, c.dir, len(c.nodes), size, c.command("start"), c.command("add"), c.startOver(size))
	}
	procs := c.processes()
	if err := cmp.Or(c.checkSameModes(procs), c.checkSameFlags(procs)); err != nil {
		return err
	}
	if len(procs) == len(c.nodes) {
		c.startGateway()
		c.unlock()
		if len(procs.running()) > 0 { // otherwise the status says that the nodes are paused
			c.printf("the cluster is already running")
		}
		c.reportFastFailover()
		c.reportWebUI("the web UI is at")
		return c.status()
	}
	if len(procs) == 0 && len(c.nodes.where(c.hasData)) == 0 {
		c.notef("no node has any data, so the cluster starts empty and its tokens begin again from the start")
	}
	return c.startNodes(c.nodes)
}

// startOver returns the commands that replace the cluster with an empty one. variables apply to the start.
func (c *cluster) startOver(size int, variables ...string) string {
	return sequence(c.command("stop"), c.command("wipe"), c.command("start "+strconv.Itoa(size), variables...))
}

func (c *cluster) restart(args []string) error {
	words, err := c.parseStart("restart", args)
	if err != nil {
		return err
	}
	if len(words) > 0 && isNumber(words[0]) {
		return usagef(`"restart" keeps the size of the cluster, so it takes a node ID or no argument`)
	}
	if err := c.openLocked(); err != nil {
		return err
	}
	if err := cmp.Or(c.checkBinary(), c.checkModes(c.givenFlags)); err != nil { // before anything is stopped
		return err
	}
	if len(words) == 0 {
		if err := c.stop(nil); err != nil {
			return err
		}
		return c.startAll(0)
	}
	nodes, err := c.resolve(words)
	if err != nil {
		return err
	}
	if procs := c.processesOf(nodes); len(procs) > 0 {
		if err := c.shutDown(procs); err != nil {
			return err
		}
		c.printf("stopped %s", nodes)
	}
	return c.startNodes(nodes)
}

func (c *cluster) checkBinary() error {
	if !isExecutable(c.binary) {
		return failf("LEASEHOLD is set to %s, which is not an executable file", c.binary)
	}
	return nil
}

// checkNames fails if an existing file has a name that a new cluster needs, because wipe later deletes
// files by those names. Data that was left by a node with the same ID is allowed.
func (c *cluster) checkNames() error {
	taken := c.existing("size")
	for _, node := range c.nodes.without(c.nodes.where(c.hasData)...) {
		taken = append(taken, c.existing(append(ownFiles(node), node+"/node.json")...)...)
		taken = append(taken, c.foreignFiles(node)...)
	}
	if len(taken) > 0 {
		return failf("nothing was started, because the cluster needs these paths, which contain unrelated files:\n%sMove the files, or use another directory: %s",
			c.listPaths(taken), c.command("start", directoryVariable, c.dir+"-2"))
	}
	return nil
}

// startNodes starts those of the nodes that are not live, and waits until they are ready. The caller
// holds the lock, which is released as soon as the processes exist.
func (c *cluster) startNodes(nodes nodeList) error {
	defer c.reportOldPrograms()
	procs := c.processes()
	for _, node := range nodes.where(procs.live().has) {
		if procs[node].Paused {
			c.printf("%s is already running, but paused; resume it with: %s", node, c.command("resume "+node))
		} else {
			c.printf("%s is already running", node)
		}
	}
	if nodes = nodes.without(procs.live()...); len(nodes) == 0 {
		return nil
	}
	// Check before writing anything, so that a rejected start leaves no files behind.
	if err := c.checkPorts(nodes); err != nil {
		return err
	}
	for _, node := range nodes {
		if err := c.checkModes(c.chooseSettings(node, procs).flags); err != nil {
			return err
		}
	}
	if err := c.writeSize(); err != nil {
		return err
	}
	if err := c.saveModes(); err != nil {
		return err
	}
	split := c.currentPartition(procs)
	for _, node := range nodes {
		if err := c.launch(node, procs, split); err != nil {
			return err
		}
		c.printf("%s starts at http://%s", node, c.address(node))
	}
	if len(procs) == 0 { // a gateway stays with its first cluster, whose data may have been replaced
		c.stopGateway()
	}
	c.startGateway()
	c.unlock()

	if count := len(procs.running()) + len(nodes); 2*count <= len(c.nodes) && !c.is(manual) {
		if c.await(500*time.Millisecond, func() bool { return len(c.exited()) > 0 }) {
			return c.failedStart()
		}
		c.reportFastFailover()
		if s := c.survey(); len(s.voters) > 0 {
			c.printf("%s", cmp.Or(c.noQuorumAdvice(s), s.countVoters()))
		} else {
			c.printf("%d of %d nodes are running; a leader needs a majority of the voters", count, len(c.nodes))
		}
		c.reportFaults()
		return nil
	}
	return c.awaitReady(nodes, split)
}

// child is a node that this command has started.
type child struct {
	exited  chan struct{}
	earlier *settings // the node's settings before this start, if it had any
}

// launch starts the process of a node, without waiting for it to become ready. procs holds the nodes
// that were live before this command. The caller holds the lock.
func (c *cluster) launch(node string, procs processSet, split partition) error {
	if _, ok := process.Find(os.Getpid()); !ok {
		return errors.New("cannot inspect the processes of this system, so a node could not be stopped again")
	}
	started := &child{exited: make(chan struct{})}
	if earlier, ok := c.loadSettings(node); ok {
		started.earlier = &earlier
	}
	s := c.chooseSettings(node, procs)
	s.checksum = checksum(c.binary)
	flags := append(c.serveFlags(s), c.modeFlags()...)
	flags = append(flags, c.partitionFlags(node, flags, split)...)
	var members localcluster.Members
	for _, id := range c.nodes {
		members = append(members, localcluster.Member{ID: id, Address: c.address(id)})
	}
	args := localcluster.ServeArgs(localcluster.Member{ID: node, Address: c.address(node)}, c.path(node), members)
	if given := s.flags.value("cluster"); given != "" {
		args[slices.Index(args, "--cluster")+1] = given // serve would add the user's list to this one
	}
	cmd := c.detached(c.binary, append(args, flags...)...)
	cmd.Dir = s.workDir
	cmd.Env = append(cmd.Env, CommandVariable+"="+s.command)

	host, _ := os.Hostname()
	if err := c.write(".cluster.host", host+"\n"); err != nil {
		return err
	}
	log, err := os.OpenFile(c.path(node+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", node, err)
	}
	c.started[node] = started
	go func() {
		_ = cmd.Wait() // the log says why the node has exited
		close(started.exited)
	}()
	if err := c.write(node+".pid", strconv.Itoa(cmd.Process.Pid)+"\n"); err != nil {
		return err
	}
	if err := c.saveSettings(node, s); err != nil {
		return err
	}
	// Other commands identify a node by its arguments, and may look for it as soon as the lock is released.
	c.await(5*time.Second, func() bool {
		_, visible := findNode(cmd.Process.Pid)
		return visible || c.exited().has(node)
	})
	return nil
}

// detached returns a command that outlives this one. Its environment names this cluster, which a node
// needs when it runs the command control.
func (c *cluster) detached(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	process.Detach(cmd)
	cmd.Env = append(os.Environ(), directoryVariable+"="+c.dir, basePortVariable+"="+strconv.Itoa(c.basePort),
		binaryVariable+"="+c.binary, callerVariable+"=")
	return cmd
}

// exited returns the nodes that this command has started and that have exited.
func (c *cluster) exited() nodeList {
	return c.nodes.where(func(node string) bool {
		if c.started[node] == nil {
			return false
		}
		select {
		case <-c.started[node].exited:
			return true
		default:
			return false
		}
	})
}
