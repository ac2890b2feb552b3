package clusterctl

import (
	"hash/crc32"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// flagList holds flags of "leasehold serve" and their values, as separate arguments.
type flagList []string

func (f flagList) String() string { return strings.Join(f, " ") }

// splitFlag returns the name of a flag, and the value after its equals sign. The name is empty if the
// word is not a flag.
func splitFlag(word string) (name, value string, hasValue bool) {
	word, isFlag := strings.CutPrefix(word, "-")
	if !isFlag {
		return "", "", false
	}
	return strings.Cut(strings.TrimPrefix(word, "-"), "=")
}

// boolean returns the value of the last boolean flag with this name, and whether there is such a flag.
func (f flagList) boolean(name string) (on, given bool) {
	for _, word := range f {
		if n, value, hasValue := splitFlag(word); n == name {
			on, _ = strconv.ParseBool(value)
			on, given = on || !hasValue, true
		}
	}
	return on, given
}

// value returns the value of the last flag with this name, or "" if there is none.
func (f flagList) value(name string) (last string) {
	for i, word := range f {
		if n, value, hasValue := splitFlag(word); n == name {
			if last = value; !hasValue && i+1 < len(f) {
				last = f[i+1]
			}
		}
	}
	return last
}

// without returns the list without the boolean flags that have these names.
func (f flagList) without(names ...string) flagList {
	return slices.DeleteFunc(slices.Clone(f), func(word string) bool {
		name, _, _ := splitFlag(word)
		return slices.Contains(names, name)
	})
}

var loopbackOrEmpty = regexp.MustCompile(`^((127(\.[0-9]+){3}|localhost|\[::1\]):[0-9]+)?$`)

// allowsLab returns false if the flags turn lab mode off, or let other machines reach the node.
func (f flagList) allowsLab() bool {
	on, given := f.boolean("lab")
	return (on || !given) && loopbackOrEmpty.MatchString(f.value("address")) && loopbackOrEmpty.MatchString(f.value("bind"))
}

// fastFailover is the name of the flag. "leasehold serve" has fast failover on by default, but a local
// cluster turns it off, so that an election is slow enough to watch and follows the Raft paper.
const fastFailover = "fast-failover"

// settings says how a node is started. The file NODE.flags holds the values, each followed by a zero
// byte. Stopping the cluster deletes the file, so that the next start begins with the defaults.
type settings struct {
	workDir      string // for relative paths in the flags
	binary       string
	fastFailover bool
	flags        flagList // the flags of LEASEHOLD_SERVE_FLAGS, except --fast-failover
	command      string   // the value of CommandVariable
	checksum     string   // of the binary when the node was started
}

func (d *directory) loadSettings(node string) (settings, bool) {
	content, _ := d.read(node + ".flags")
	v := strings.Split(string(content), "\x00")
	if len(v) < 7 {
		return settings{}, false
	}
	return settings{workDir: v[0], binary: v[1], fastFailover: v[2] == "true", flags: strings.Fields(v[3]), command: v[4], checksum: v[5]}, true
}

func (d *directory) saveSettings(node string, s settings) error {
	values := []string{s.workDir, s.binary, strconv.FormatBool(s.fastFailover), s.flags.String(), s.command, s.checksum}
	return d.write(node+".flags", strings.Join(values, "\x00")+"\x00")
}

// sharedSettings returns the settings of the first node whose flags another node can use too.
func (d *directory) sharedSettings() (settings, bool) {
	for _, node := range d.nodes {
		if s, ok := d.loadSettings(node); ok && s.flags.value("address")+s.flags.value("bind") == "" {
			return s, true
		}
	}
	return settings{}, false
}

// withFastFailover returns the live nodes that have fast failover.
func (s processSet) withFastFailover() nodeList {
	return s.live().where(func(node string) bool {
		on, _ := s[node].flags.boolean(fastFailover)
		return on
	})
}

// chooseSettings returns the settings for a new process of a node. Its fast failover setting comes from
// the given flags, or else from the live nodes. The saved setting applies only if all nodes have crashed.
func (c *cluster) chooseSettings(node string, procs processSet) settings {
	s := settings{flags: c.givenFlags.without(fastFailover)}
	if len(c.givenFlags) == 0 {
		var found bool
		if s, found = c.loadSettings(node); !found {
			s, _ = c.sharedSettings()
		}
	}
	s.binary, s.command = c.binary, c.clusterCommand(procs)
	if !exists(s.workDir) {
		s.workDir, _ = os.Getwd() // if it is unknown, the node inherits it
	}
	if on, given := c.givenFlags.boolean(fastFailover); given {
		s.fastFailover = on
	} else if len(procs) > 0 {
		s.fastFailover = len(procs.withFastFailover()) > 0
	}
	return s
}

// clusterCommand returns what the user has typed to start the cluster, without the arguments. procs holds
// the nodes that were live before this command.
func (c *cluster) clusterCommand(procs processSet) string {
	if len(procs) > 0 || c.Getenv(callerVariable) != "" {
		for _, node := range c.nodes {
			if s, _ := c.loadSettings(node); s.command != "" {
				return s.command
			}
		}
	}
	if c.Getenv(directoryVariable) == "" {
		return c.name()
	}
	return strings.TrimSpace(c.command("", directoryVariable, c.dir)) // the directory records the base port
}

// serveFlags returns the flags for these settings. The user's flags come last, so that they prevail.
func (c *cluster) serveFlags(s settings) (flags flagList) {
	if s.fastFailover {
		flags = append(flags, "--fast-failover")
	} else {
		flags = append(flags, "--fast-failover=false")
	}
	if s.flags.allowsLab() {
		flags = append(flags, "--lab")
		// The wrapper builds a missing program, but Windows would run it through a shell that interprets its arguments.
		control := c.wrapper
		if onWindows || !isExecutable(control) {
			control = c.executable
		}
		if isExecutable(control) {
			flags = append(flags, "--lab-control", control)
		}
	}
	return append(flags, s.flags...)
}

func isExecutable(path string) bool {
	_, err := exec.LookPath(path)
	return err == nil
}

// checksum identifies the content of a program. The version would not, because all edits share one.
func checksum(program string) string {
	content, _ := os.ReadFile(program) // starting the program reports any error
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE(content)), 16)
}

// reportOldPrograms names the live nodes that a restart would give another program, as after a rebuild.
func (c *cluster) reportOldPrograms() {
	current := checksum(c.binary)
	old := c.processes().live().where(func(node string) bool {
		s, _ := c.loadSettings(node)
		return s.checksum != current
	})
	if len(old) > 0 {
		c.notef("warning: the program of %s differs from the current %s; to run it on all nodes: %s", old, c.binary, c.command("restart"))
	}
}

// runsWith reports whether starting a live node with the given flags would change nothing.
func (c *cluster) runsWith(p nodeProcess) bool {
	automatic := []string{"lab", fastFailover}
	for _, name := range automatic {
		actual, _ := p.flags.boolean(name)
		if wanted, given := c.givenFlags.boolean(name); given && wanted != actual {
			return false
		}
	}
	wanted := c.givenFlags.without(automatic...).String()
	s, _ := c.loadSettings(p.id)
	return s.flags.without(automatic...).String() == wanted
}

// checkSameFlags fails if nodes are live and none has the given flags. A start would leave those nodes
// unchanged, which the user would not notice.
func (c *cluster) checkSameFlags(procs processSet) error {
	if len(procs) == 0 || len(c.givenFlags) == 0 || slices.ContainsFunc(procs.live(), func(node string) bool { return c.runsWith(procs[node]) }) {
		return nil
	}
	return failf(`nothing was started, because the cluster is already running with other flags than LEASEHOLD_SERVE_FLAGS.
To apply the new flags to all nodes: %s
To keep the current flags:           %s`, c.restartWith(c.givenFlags), c.command("start", flagsVariable, ""))
}

func (c *cluster) restartWith(flags flagList) string {
	return c.command("restart", flagsVariable, flags.String())
}

// reportForgottenFlags tells a user who stops the cluster how to get its flags back, unless the
// environment still has flags.
func (c *cluster) reportForgottenFlags() {
	s, _ := c.sharedSettings()
	if s.fastFailover {
		s.flags = append(s.flags, "--fast-failover")
	}
	if len(c.givenFlags) == 0 && len(s.flags) > 0 {
		c.notef("the next start uses the default flags; to get the previous flags back: %s", c.restartWith(s.flags))
	}
}

func (c *cluster) reportFastFailover() {
	procs := c.processes()
	on := procs.withFastFailover()
	switch off := procs.live().without(on...); {
	case c.is(manual): // it has no effect in this mode
	case len(on) > 0 && len(off) > 0:
		c.notef("fast failover is on for %s and off for %s; it works only if it is on for a majority of the nodes", on, off)
	case len(on) > 0:
		c.notef("fast failover is on: a crashed leader is replaced without a timeout")
	default:
		c.notef("fast failover is off, as in the Raft paper; see: %s", c.command("help"))
	}
}
