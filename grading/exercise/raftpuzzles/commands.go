package raftpuzzles

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"leasehold/internal/utf8text"
)

// command is one command of a solution. It has args, a request, a time to sleep or a typo.
type command struct {
	line int
	text string
	// args are arguments of leasehold, and begin with "cluster" or "fault".
	args    []string
	request *request
	sleep   time.Duration
	// typo says why a terminal would refuse the command too, so that it has no effect.
	typo refusal
	// nodes receive the fault or the request. Each is an ID or "leader".
	nodes []string
	// isConditional reports whether the command follows &&.
	isConditional bool
	// lasts is the duration of a fault, or 0 if it lasts until it is healed.
	lasts time.Duration
}

// isTimed reports whether the command's effect ends by itself, so that the speed of the replay matters.
func (c command) isTimed() bool {
	isTimedPause := c.is("pause") && slices.ContainsFunc(c.args, number.MatchString)
	return isTimedPause || c.lasts > 0 || c.request != nil && c.request.timeout > 0
}

// is reports whether c is the cluster command with this verb.
func (c command) is(verb string) bool { return len(c.args) > 1 && c.args[1] == verb }

// request is an HTTP request that a curl command describes.
type request struct {
	method, path, body string
	follows            bool          // whether redirects are followed
	timeout            time.Duration // 0 if the client never gives up
}

// lineError says why a line is invalid, or why the cluster has refused it.
type lineError struct {
	line  int
	cause string
}

func (e lineError) Error() string { return fmt.Sprintf("line %d: %s", e.line, e.cause) }

var (
	powerShellAssignments = regexp.MustCompile(`^(\$env:LEASEHOLD_CLUSTER_DIR=('[^']*')+; *)+`)
	// prefix matches the words that may precede a program. Variables select the student's own cluster, which
	// the replay does not use.
	prefix = regexp.MustCompile(`^(\w+=|(time|sh|bash)$)`)

	// The replay skips these programs and commands of leasehold. No read appends an entry or changes a role,
	// not even a linearizable read.
	harmless = strings.Fields("awk cat cd clear column cut date echo export grep head jq less ls more open printf pwd sed set sort tail tee tr true uniq wait watch wc xdg-open")
	reads    = strings.Fields("get help inspect list log members requests status timeline trace version watch exercise grade --help -h --version -v")
)

// parseLine returns the commands on a line that have an effect on the nodes.
func parseLine(line string, number int) (all []command, err error) {
	if len(line) > maxLine && line[0] != '#' {
		return nil, fmt.Errorf("a command may have at most %d KiB", maxLine>>10)
	}
	parts, err := splitLine(powerShellAssignments.ReplaceAllString(line, ""))
	if err != nil {
		return nil, err
	}
	for _, p := range parts {
		commands, err := parseWords(p.words)
		if p.hasVariable && (err != nil || len(commands) > 0) {
			err = errors.New("no shell runs this file, so write the value instead of the variable")
		}
		if err != nil {
			return nil, err
		}
		for _, c := range commands {
			if p.operator == "||" {
				return nil, errors.New("no shell runs this file, so a command cannot follow ||")
			}
			c.line, c.text, c.isConditional = number, line, p.operator == "&&"
			all = append(all, c)
		}
	}
	return all, nil
}

func parseWords(words []string) ([]command, error) {
	if len(words) == 0 {
		return nil, nil
	}
	program, args := strings.TrimSuffix(words[0], ".exe"), words[1:]
	isLeasehold := strings.HasSuffix(program, "leasehold") && len(args) > 0
	switch {
	case prefix.MatchString(words[0]) && (len(args) > 0 || strings.Contains(program, "=")):
		commands, err := parseWords(args)
		if strings.HasPrefix(program, "LEASEHOLD_SERVER=") && len(args) > 1 && args[1] == "fault" && !slices.Contains(args, "list") {
			return nil, errors.New("select a node with --server instead of LEASEHOLD_SERVER")
		}
		return commands, err
	case slices.Contains(harmless, program), slices.Contains(args, "json.tool"), slices.Contains(args, "--help"):
		return nil, nil
	case program == "curl":
		return parseCurl(args)
	case program == "sleep":
		duration, err := parseSeconds(strings.Join(args, " "))
		return []command{{sleep: max(duration, shortQuiet)}}, err // no command of a replay is faster
	case program == "make":
		return parseMake(args)
	case strings.HasSuffix(program, "cluster.sh"):
		return parseCluster(args)
	case slices.Contains(clusterVerbs, program) || slices.Contains(clusterReads, program):
		commands, err := parseCluster(words) // as the help of the cluster command lists them
		if len(commands) > 0 && commands[0].typo != "" {
			return nil, commands[0].typo // it may be another program, such as kill or timeout
		}
		return commands, err
	case !isLeasehold:
		return nil, cannotReplay(program)
	case args[0] == "cluster":
		return parseCluster(args[1:])
	case args[0] == "fault":
		return parseFault(args[1:])
	case slices.Contains(reads, args[0]) && !slices.Contains(args, "remove"):
		return nil, nil
	case strings.HasPrefix(args[0], "-"):
		return typo("the flag %s goes after the command", args[0])
	case slices.Contains(args, "get") && args[0] == "register", slices.Contains(args, "save") && args[0] == "snapshot":
		return nil, nil
	}
	return nil, fmt.Errorf("the check cannot replay the leasehold command %q; send a client's request with curl, which never retries", utf8text.Clip(args[0]))
}

// parseSeconds parses a number of seconds, or a duration with its unit.
func parseSeconds(text string) (time.Duration, error) {
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "s"
	}
	duration, err := time.ParseDuration(text)
	if err != nil || duration < 0 {
		return 0, fmt.Errorf("%q is not a duration such as 0.5, 2s or 1m", utf8text.Clip(text))
	}
	return min(duration, 24*time.Hour), nil // so that sums cannot overflow
}

// harmlessToMake matches the arguments of make that leave the cluster alone.
var harmlessToMake = regexp.MustCompile(`^(build|status|help|exercise|submission|\d|-s|\w+=.*)$`)

func parseMake(args []string) (commands []command, err error) {
	for _, arg := range args {
		if arg == "wipe" {
			commands = append(commands, command{args: []string{"cluster", "stop"}}, command{args: []string{"cluster", "wipe"}})
		} else if arg == "stop" {
			commands = append(commands, command{args: []string{"cluster", "stop"}})
		} else if !harmlessToMake.MatchString(arg) {
			return nil, fmt.Errorf("the check cannot replay the make target %q; it starts five nodes in manual mode itself", utf8text.Clip(arg))
		}
	}
	return commands, nil
}

var (
	clusterVerbs = []string{"timeout", "limit", "compact", "partition", "isolate", "heal", "kill", "start", "stop", "restart", "pause", "resume", "wipe"}
	clusterReads = []string{"status", "logs", "build", "help", "-h"}
	nodeList     = regexp.MustCompile(`^,?((n\d|leader|follower)(, *|$))+$`)
	number       = regexp.MustCompile(`^\d+(\.\d+)?$`)
)

func cannotReplay(name string) error {
	return fmt.Errorf("the check cannot replay %q; it accepts curl, sleep, leasehold fault, and the cluster commands %s", utf8text.Clip(name), strings.Join(clusterVerbs, ", "))
}

func typo(format, word string) ([]command, error) {
	return []command{{typo: refusal(fmt.Sprintf(format, utf8text.Clip(word)))}}, nil
}

func parseCluster(args []string) ([]command, error) {
	if len(args) == 0 || slices.Contains(clusterReads, args[0]) {
		return nil, nil
	}
	verb, c := args[0], command{args: append([]string{"cluster"}, args...)}
	if slices.Contains([]string{"add", "remove", "replace", "control"}, verb) {
		return nil, cannotReplay(verb)
	}
	if !slices.Contains(clusterVerbs, verb) {
		return typo("%q is not a cluster command", verb)
	}
	for i, arg := range args[1:] {
		switch {
		case verb == "limit" && i == 1:
			if !number.MatchString(arg) {
				return typo("%q is not a log index; write for example: limit n1 4 n2,n3", arg)
			}
		case nodeList.MatchString(arg):
		case verb == "pause" && i > 0:
			if !number.MatchString(arg) {
				return typo("%q is neither a node nor a number of seconds", arg)
			}
		case verb != "start" && verb != "restart":
			return typo("%q is not a node; the nodes are n1 to n5", arg)
		case arg != "5" && arg != "--manual":
			return nil, fmt.Errorf("the check cannot replay %q, because the puzzles use the nodes n1 to n5 in manual mode", utf8text.Clip(verb+" "+arg))
		}
	}
	return []command{c}, nil
}
