package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"
	"github.com/xrash/smetrics"

	"leasehold/internal/plain"
)

// This file recognizes common mistakes in a command line, and says what to type instead.

// suggest returns a command line that runs this program against the same cluster as the current
// command. The arguments must already be quoted.
func (p *program) suggest(command string, args ...string) string {
	words := []string{p.name, command}
	if a := p.access; a != nil {
		servers := ""
		if p.defaults == nil { // The variable with the servers may have been set for this command only.
			servers = strings.Join(p.addresses(a), ",")
		}
		for _, flag := range [][2]string{{"--server", servers}, {"--cluster-id", a.clusterID}, {"--ca", a.ca}, {"--key-file", a.keyFile}} {
			if flag[1] != "" {
				words = append(words, flag[0], plain.Word(flag[1]))
			}
		}
		if a.noDiscovery {
			words = append(words, "--no-discovery")
		}
	}
	return strings.Join(append(words, args...), " ")
}

// unknownCommand returns the message for a first argument that is not a command. It suggests the
// most similar command, if the name could be a typing mistake.
func (p *program) unknownCommand(args urfave.Args, commands []*urfave.Command) string {
	name := args.First()
	message := fmt.Sprintf("unknown command %q", name)
	switch name {
	case "start", "stop", "restart", "kill", "pause", "resume", "partition", "isolate", "heal", "wipe":
		line := p.suggest("cluster")
		for _, arg := range args.Slice() {
			if strings.HasPrefix(arg, "-") { // that command lacks flags such as --server
				break
			}
			line += " " + plain.Word(arg)
		}
		return message + "; to control a local cluster, run: " + line
	}
	best, limit := "", min(2, len(name)/2)
	for _, c := range commands {
		// The edit distance counts each inserted, deleted or replaced byte as 1.
		distance := smetrics.WagnerFischer(strings.ToLower(name), c.Name, 1, 1, 1)
		if distance <= limit && !c.Hidden {
			best, limit = c.Name, distance-1
		}
	}
	if best == "" {
		return message
	}
	return fmt.Sprintf("%s; did you mean %q?", message, best)
}

var (
	localNodeID = regexp.MustCompile(`^n[1-9]$`)
	barePort    = regexp.MustCompile(`^[0-9]{1,5}$`)
)

// checkServers returns an error if a server is a node ID, a role or a port instead of an address.
// Package client checks all other forms.
func checkServers(servers []string) error {
	const list = `"leasehold cluster status" lists the addresses of a local cluster`
	for _, server := range servers {
		switch {
		case localNodeID.MatchString(server):
			return fmt.Errorf("server %q is a node ID, not an address; with the default ports, use 127.0.0.1:800%s (%s)", server, server[1:], list)
		case server == "leader", server == "follower":
			return fmt.Errorf("server %q is a role, not an address; use HOST:PORT (%s)", server, list)
		case barePort.MatchString(server):
			return fmt.Errorf("server %q has no host; for a node on this machine, use 127.0.0.1:%[1]s", server)
		}
	}
	return nil
}

// requiredToken returns a usage error if --token is not set.
func requiredToken(c *urfave.Context) error {
	if !c.IsSet("token") {
		return usagef(c, `--token is missing; "leasehold acquire" prints the token, and "leasehold get NAME" shows it`)
	}
	return nil
}

// millisOutOfRange matches the message with which a server or package faults refuses a duration.
var millisOutOfRange = regexp.MustCompile(`^(?:invalid_argument: )?(\w+)_ms must be a whole number (?:of milliseconds )?from (-?\d+) to (\d+), not (-?\d+)$`)

// inTermsOfFlags rewrites a usage error about a JSON field in milliseconds, such as wait_ms, so that
// it names the flag that set the field. The limits come from the message, because a server can
// configure some of them. Any other error is returned unchanged.
func inTermsOfFlags(c *urfave.Context, err error) error {
	if exitCode(err) != exitUsage {
		return err
	}
	match := millisOutOfRange.FindStringSubmatch(err.Error())
	if match == nil {
		return err
	}
	flag := strings.ReplaceAll(match[1], "_", "-")
	if flag == "duration" { // of a fault
		flag = "for"
	}
	if !slices.ContainsFunc(c.Command.Flags, func(f urfave.Flag) bool { return f.Names()[0] == flag }) {
		return err
	}
	var durations [3]time.Duration
	for i, text := range match[2:] {
		var overflow error
		if durations[i], overflow = time.ParseDuration(text + "ms"); overflow != nil {
			return err
		}
	}
	return usagef(c, "--%s is %v, but must be from %v to %v", flag, durations[2], durations[0], durations[1])
}
