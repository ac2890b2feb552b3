package raftpuzzles

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"leasehold/utf8text"
)

const maxCommands, maxFileSize = 200, 256 << 10

// command is one command of a solution. It has either args or a request.
type command struct {
	line int
	text string
	// args are arguments of leasehold, and begin with "cluster" or "fault".
	args    []string
	request *request
	// node receives the fault or the request. It is an ID or "leader".
	node string
}

// request is an HTTP request that a curl command describes.
type request struct {
	method, path, body string
	follows            bool // whether redirects are followed
}

// lineError says why a line is invalid, or why the cluster has refused it.
type lineError struct {
	line  int
	cause string
}

func (e lineError) Error() string { return fmt.Sprintf("line %d: %s", e.line, e.cause) }

func readCommands(file string) ([]command, error) {
	switch info, err := os.Stat(file); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errors.New("the file does not exist")
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("not a regular file")
	case info.Size() > maxFileSize:
		return nil, fmt.Errorf("the file is larger than %d KiB", maxFileSize>>10)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	if text, err = utf8text.Plain(text); err != nil {
		return nil, fmt.Errorf("the file %w", err)
	}
	return parseCommands(string(text))
}

var lineEnd = regexp.MustCompile(`\r\n|\r|\n`)

func parseCommands(text string) (commands []command, err error) {
	lines := lineEnd.Split(text, -1)
	for i := 0; i < len(lines); i++ {
		number := i + 1
		parts := []string{strings.TrimPrefix(strings.TrimSpace(lines[i]), "$ ")} // without a prompt
		for isContinued(parts[len(parts)-1]) && i+1 < len(lines) {
			i++
			parts[len(parts)-1] = strings.TrimSuffix(parts[len(parts)-1], `\`)
			parts = append(parts, strings.TrimSpace(lines[i]))
		}
		line := strings.Join(parts, "")
		c, err := parseLine(line, !slices.ContainsFunc(commands, isPlay))
		if err != nil {
			return nil, lineError{number, err.Error()}
		}
		if c == nil {
			continue
		}
		if len(commands) == maxCommands {
			return nil, lineError{number, fmt.Sprintf("a file may have at most %d commands", maxCommands)}
		}
		c.line, c.text = number, line
		commands = append(commands, *c)
	}
	return commands, nil
}

func isContinued(line string) bool {
	return strings.HasSuffix(line, `\`) && !strings.Contains(" "+line, " #")
}

// isPlay reports whether a command does more than stop the cluster, which precedes a wipe.
func isPlay(c command) bool { return !slices.Equal(c.args, []string{"cluster", "stop"}) }

var (
	assignment            = regexp.MustCompile(`^\w+=`)
	powerShellAssignments = regexp.MustCompile(`^(\$env:LEASEHOLD_CLUSTER_DIR=('[^']*')+; *)+`)
)

// parseLine returns nil for a line that has no effect on the nodes. isFirst reports whether the play has
// yet to begin.
func parseLine(line string, isFirst bool) (*command, error) {
	words, err := splitWords(powerShellAssignments.ReplaceAllString(line, ""))
	if err != nil {
		return nil, err
	}
	// Variables select the student's own cluster, which the replay does not use.
	if len(words) > 0 && words[0] == "export" {
		return nil, nil
	}
	for ; len(words) > 0 && assignment.MatchString(words[0]); words = words[1:] {
		if strings.HasPrefix(words[0], "LEASEHOLD_SERVER=") {
			return nil, errors.New("select a node with --server instead of LEASEHOLD_SERVER")
		}
	}
	if len(words) == 0 {
		return nil, nil
	}
	program, args := strings.TrimSuffix(words[0], ".exe"), words[1:]
	isLeasehold := strings.HasSuffix(program, "leasehold") && len(args) > 0
	switch {
	case program == "curl":
		return parseCurl(args)
	case program == "wait" || program == "sleep": // the replay waits after every command
		return nil, nil
	case program == "make" && len(args) > 1 && args[0] == "build":
		return parseCluster(args[1:], isFirst)
	case program == "make" || strings.HasSuffix(program, "cluster.sh"):
		return parseCluster(args, isFirst)
	case isLeasehold && args[0] == "cluster":
		return parseCluster(args[1:], isFirst)
	case isLeasehold && args[0] == "fault":
		return parseFault(args[1:])
	case isLeasehold && args[0] == "status":
		return nil, nil
	case isLeasehold:
		return nil, fmt.Errorf("the check cannot replay the leasehold command %q; send a client's request with curl, which never retries", utf8text.Clip(args[0]))
	}
	return parseCluster(words, isFirst) // as the help of the cluster command lists them
}

var (
	clusterVerbs = []string{"timeout", "limit", "compact", "partition", "isolate", "heal", "kill", "start", "stop", "restart", "pause", "resume"}
	nodeList     = regexp.MustCompile(`^,?((n[1-5]|leader|follower)(,|$))+$`)
	number       = regexp.MustCompile(`^\d+$`)
)

func parseCluster(args []string, isFirst bool) (*command, error) {
	if len(args) == 0 {
		return nil, errors.New("the command is missing, for example: timeout n1")
	}
	verb := args[0]
	switch {
	case verb == "status" || verb == "logs" || verb == "build":
		return nil, nil
	case verb == "wipe" && isFirst: // the replay begins with a new cluster anyway
		return nil, nil
	case !slices.Contains(clusterVerbs, verb):
		return nil, fmt.Errorf("the check cannot replay %q; it accepts curl, leasehold fault, and the cluster commands %s", utf8text.Clip(verb), strings.Join(clusterVerbs, ", "))
	}
	for i, arg := range args[1:] {
		isIndex := verb == "limit" && i == 1
		isSetup := (verb == "start" || verb == "restart") && (arg == "5" || arg == "--manual")
		switch {
		case isIndex && !number.MatchString(arg):
			return nil, fmt.Errorf("%q is not a log index; write for example: limit n1 4 n2,n3", utf8text.Clip(arg))
		case !isIndex && !isSetup && !nodeList.MatchString(arg):
			return nil, fmt.Errorf("%q is not a node; the nodes are n1 to n5", utf8text.Clip(arg))
		}
	}
	return &command{args: append([]string{"cluster"}, args...)}, nil
}

// faultFlags has the valid values of each flag that is passed on to "leasehold fault".
var faultFlags = map[string]*regexp.Regexp{
	"--peers":     regexp.MustCompile(`^n[1-5](,n[1-5])*$`),
	"--index":     number,
	"--direction": regexp.MustCompile(`^(in|out|both)$`),
}

var faultID = regexp.MustCompile(`^f\d+$`)

// parseFault accepts only the faults whose effect does not depend on time. They last until they are healed.
func parseFault(args []string) (*command, error) {
	if len(args) > 0 && args[0] == "list" {
		return nil, nil
	}
	if len(args) == 0 || !slices.Contains([]string{"cut", "entry_limit", "entry-limit", "heal"}, args[0]) {
		return nil, errors.New(`of "leasehold fault", the check can replay only cut, entry_limit and heal`)
	}
	kind := args[0]
	c := &command{args: []string{"fault", kind}}
	if kind != "heal" {
		c.args = append(c.args, "--for", "24h")
	}
	for rest := args[1:]; len(rest) > 0; rest = rest[1:] {
		if kind == "heal" && faultID.MatchString(rest[0]) {
			c.args = append(c.args, rest[0])
			continue
		}
		flag, value, hasValue := strings.Cut(rest[0], "=")
		if !hasValue && len(rest) > 1 {
			rest = rest[1:]
			value = rest[0]
		}
		switch valid := faultFlags[flag]; {
		case flag == "--for":
		case flag == "--server":
			var err error
			if c.node, _, err = parseAddress(value); err != nil {
				return nil, err
			}
		case valid != nil && valid.MatchString(value):
			c.args = append(c.args, flag, value)
		default:
			return nil, fmt.Errorf("the check cannot replay the flag %q with the value %q", utf8text.Clip(flag), utf8text.Clip(value))
		}
	}
	namesNoNode := c.node == "" || c.node == "leader"
	if namesNoNode && slices.Equal(c.args, []string{"fault", "heal"}) {
		return &command{args: []string{"cluster", "heal"}}, nil
	}
	if c.node == "" {
		return nil, errors.New("a fault applies to one node; select it with --server")
	}
	return c, nil
}
