package clusterctl

// In slow mode, an election takes long enough to watch. The mode belongs to the whole cluster. It is on
// while the file .slow exists, so it survives a stop.

const slowTimeout = "3s"

func (d *directory) isSlow() bool { return exists(d.path(".slow")) }

// willBeSlow returns the mode after this command.
func (c *cluster) willBeSlow() bool {
	if c.wantSlow != nil {
		return *c.wantSlow
	}
	return c.isSlow()
}

// checkSameSpeed fails if the command line changes the mode while nodes are live.
func (c *cluster) checkSameSpeed(procs processSet) error {
	switch {
	case len(procs) == 0 || c.willBeSlow() == c.isSlow():
		return nil
	case c.isSlow():
		return failf("the cluster is already running in slow mode. To switch to normal speed: %s", c.command("restart --no-slow"))
	}
	return failf("the cluster is already running at normal speed. To switch to slow mode: %s", c.command("restart --slow"))
}

// checkTimeouts fails if the given flags would override slow mode.
func (c *cluster) checkTimeouts() error {
	if c.willBeSlow() && c.givenFlags.value("heartbeat-timeout")+c.givenFlags.value("election-timeout") != "" {
		return failf("slow mode and LEASEHOLD_SERVE_FLAGS both set the election timeouts. Remove the timeouts from the variable, or start the cluster with --no-slow.")
	}
	return nil
}

func (c *cluster) saveSpeed() error {
	if c.willBeSlow() {
		return c.write(".slow", "")
	}
	c.deleteFiles(".slow")
	return nil
}

func (c *cluster) reportSpeed() {
	if c.isSlow() {
		c.printf("slow mode is on: the election timeout is at least %s; turn it off with: %s", slowTimeout, c.command("restart --no-slow"))
	}
}
