package clusterctl

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"leasehold/internal/process"
)

// The gateway gives the web UI an address that survives the crash of any node. It has no files. Its
// command line names the directory and the checksum of its program.
//
// Commands start and kill the gateway while they hold the lock, so there is at most one. The gateway also
// exits by itself once no node has a pid file, for example because the user has deleted the directory.

func (d *directory) gatewayAddress() string { return process.Address(d.basePort + 100) }

// findGatewayOf returns the process of a gateway whose cluster directory matches.
func findGatewayOf(matches func(dir string) bool) (p process.Info, found bool) {
	all, _ := process.All()
	for _, p := range all {
		if len(p.Args) == 5 && p.Args[1] == "cluster" && p.Args[2] == gatewayOption && matches(p.Args[3]) {
			return p, true
		}
	}
	return process.Info{}, false
}

func (d *directory) findGateway() (p process.Info, found bool) { return findGatewayOf(d.isAt) }

// describeGatewayAt names the cluster whose gateway has an address, or returns "".
func (c *cluster) describeGatewayAt(address string) string {
	p, found := findGatewayOf(func(dir string) bool {
		other := directory{dir: dir}
		found, _ := other.readSize()
		return found && other.gatewayAddress() == address
	})
	if !found || p.OtherUser != "" || inOtherNetwork(p.PID) {
		return ""
	}
	dir := p.Args[3]
	return fmt.Sprintf("the gateway of the cluster in %s; stop that cluster with: %s", dir, c.command("stop", directoryVariable, dir))
}

// startGateway starts the gateway unless it already runs this program. The cluster works without a
// gateway, so a failure is only reported.
func (c *cluster) startGateway() {
	if p, found := c.findGateway(); found && !p.Paused && p.Args[4] == checksum(c.executable) {
		return
	}
	c.stopGateway()
	if err := c.launchGateway(); err != nil {
		c.notef("the cluster runs without a gateway, because %v", err)
	}
}

func (c *cluster) launchGateway() error {
	procs := c.processes()
	switch {
	case slices.ContainsFunc(procs.live(), func(node string) bool { return procs[node].flags.value("tls-cert") != "" }):
		return failf("its nodes use TLS")
	case listening(c.gatewayAddress()):
		return failf("%s is in use by %s", c.gatewayAddress(), cmp.Or(c.describeGatewayAt(c.gatewayAddress()), "another program"))
	}
	cmd := c.detached(c.executable, "cluster", gatewayOption, c.dir, checksum(c.executable))
	cmd.Dir = filepath.Dir(c.executable)       // so that the user can delete the working directory
	cmd.Env = append(cmd.Env, "LEASEHOLD_CA=") // the variable is meant for another cluster
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	c.await(5*time.Second, func() bool { return len(exited) > 0 || listening(c.gatewayAddress()) })
	if len(exited) > 0 {
		return failf("the gateway exited during startup; to see why, run: %s %s", c.program(), strings.Join(c.gatewayArgs(), " "))
	}
	return nil
}

func (d *directory) gatewayArgs() []string {
	return []string{"gateway", "--server", strings.Join(d.addresses(d.nodes), ","), "--bind", d.gatewayAddress()}
}

// serveGateway runs in a process of its own. Its arguments only identify that process.
func (c *cluster) serveGateway([]string) error {
	if err := c.open(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	go func() {
		defer cancel()
		hasPIDFile := func(node string) bool { return exists(c.path(node + ".pid")) }
		for slices.ContainsFunc(possibleNodes, hasPIDFile) && c.sleep(100*time.Millisecond) {
		}
	}()
	return c.RunCommand(ctx, c.gatewayArgs())
}

// stopGateway kills the gateway, which has no state to save, and waits until its port is free.
func (c *cluster) stopGateway() {
	if p, found := c.findGateway(); found && process.Kill(p.PID) == nil {
		c.await(2*time.Second, func() bool { return !listening(c.gatewayAddress()) })
	}
}
