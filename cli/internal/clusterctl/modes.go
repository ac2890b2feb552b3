package clusterctl

// A mode belongs to the whole cluster. The options --NAME and --no-NAME turn it on and off. It is on while
// the file .NAME exists, so it survives a stop.
type mode string

const (
	slow   mode = "slow"   // an election takes long enough to watch
	manual mode = "manual" // no timer fires by itself; see manual.go
)

var modes = []mode{slow, manual}

const (
	slowTimeout = "3s"
	manualFlag  = "lab-manual"
)

func (m mode) file() string { return "." + string(m) }

// option returns the option that turns the mode on or off.
func (m mode) option(on bool) string {
	if on {
		return "--" + string(m)
	}
	return "--no-" + string(m)
}

// parseMode records the choice of a mode, and returns false if the word is not the option of a mode.
func (c *cluster) parseMode(word string) bool {
	for _, m := range modes {
		if word == m.option(true) || word == m.option(false) {
			c.wanted[m] = word == m.option(true)
			return true
		}
	}
	return false
}

func (d *directory) is(m mode) bool { return exists(d.path(m.file())) }

// willBe reports whether a mode is on after this command.
func (c *cluster) willBe(m mode) bool {
	if on, given := c.wanted[m]; given {
		return on
	}
	return c.is(m)
}

// checkSameModes fails if the command line changes a mode while nodes are live.
func (c *cluster) checkSameModes(procs processSet) error {
	options := ""
	for _, m := range modes {
		if c.willBe(m) != c.is(m) {
			options += " " + m.option(c.willBe(m))
		}
	}
	if len(procs) == 0 || options == "" {
		return nil
	}
	return failf("the cluster is already running in another mode. To switch: %s", c.command("restart"+options))
}

// checkModes fails if a node with these flags could not run in the cluster's modes.
func (c *cluster) checkModes(flags flagList) error {
	if _, given := flags.boolean(manualFlag); given {
		return failf("manual mode applies to the whole cluster, so remove --%s from LEASEHOLD_SERVE_FLAGS, and add --manual or --no-manual to the command instead", manualFlag)
	}
	if c.willBe(slow) && flags.value("heartbeat-timeout")+flags.value("election-timeout") != "" {
		return failf("slow mode and LEASEHOLD_SERVE_FLAGS both set the election timeouts. Remove the timeouts from the variable, or start the cluster with --no-slow.")
	}
	if !c.willBe(manual) {
		return nil
	}
	if lab, _ := flags.boolean("lab"); !lab && !flags.allowsLab() {
		return failf("manual mode needs lab mode, which the flags %q turn off. Change LEASEHOLD_SERVE_FLAGS, or start the cluster with --no-manual.", flags)
	}
	return nil
}

func (c *cluster) saveModes() error {
	for _, m := range modes {
		if !c.willBe(m) {
			c.deleteFiles(m.file())
		} else if err := c.write(m.file(), ""); err != nil {
			return err
		}
	}
	return nil
}

// modeFlags returns the flags that put a node into the cluster's modes.
func (d *directory) modeFlags() (flags flagList) {
	if d.is(slow) {
		flags = append(flags, "--heartbeat-timeout", slowTimeout, "--election-timeout", slowTimeout)
	}
	if d.is(manual) {
		flags = append(flags, "--"+manualFlag)
	}
	return flags
}

func (c *cluster) reportModes() {
	switch {
	case c.is(manual):
		c.printf("manual mode is on: no node starts an election by itself; turn it off with: %s", c.command("restart --no-manual"))
		if c.is(slow) {
			c.printf("slow mode takes effect when manual mode is turned off")
		}
	case c.is(slow):
		c.printf("slow mode is on: the election timeout is at least %s; turn it off with: %s", slowTimeout, c.command("restart --no-slow"))
	}
}
