package raftpuzzles

import (
	"errors"
	"flag"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"leasehold/faults"
)

var faultID = regexp.MustCompile(`^f\d+$`)

// parseFault accepts only the faults whose effect depends neither on chance nor on the speed of messages. It does
// not check the values of the flags, because the replay passes them to the real command.
func parseFault(args []string) ([]command, error) {
	words, values, err := splitFaultFlags(args)
	if errors.Is(err, flag.ErrHelp) || len(args) == 0 || len(words) > 0 && words[0] == "list" {
		return nil, nil
	}
	if len(words) == 0 || !slices.Contains([]string{"cut", "entry_limit", "entry-limit", "heal"}, words[0]) {
		return nil, errors.New(`of "leasehold fault", the check can replay only cut, entry_limit and heal`)
	}
	if err != nil {
		return typo("%s", err.Error())
	}
	if slices.Contains(listed(values["peers"]), faults.Clients) {
		return nil, errors.New("the check cannot replay a cut from the clients, because it could not observe that node")
	}
	if len(words) > 1 && (words[0] != "heal" || !faultID.MatchString(strings.Join(words[1:], " "))) {
		return typo("unexpected argument %q", words[len(words)-1])
	}

	c := command{args: append([]string{"fault"}, words...)}
	for _, name := range []string{"peers", "index", "direction"} {
		for _, value := range values[name] {
			c.args = append(c.args, "--"+name, value)
		}
	}
	for _, value := range values["for"] {
		if c.lasts, err = time.ParseDuration(value); err != nil || c.lasts <= 0 || c.lasts > faults.DurationLimit {
			return typo("%q is not a duration such as 10s or 24h", value)
		}
	}
	if c.lasts == 0 && !c.is("heal") {
		return typo("fault %s needs the flag --for, as in --for 1h", words[0])
	}
	for _, server := range listed(values["server"]) {
		node, _, err := parseAddress(server)
		if err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, node)
	}
	namesAllNodes := len(c.nodes) == 0 || slices.Contains(c.nodes, "leader")
	if namesAllNodes && slices.Equal(c.args, []string{"fault", "heal"}) {
		return []command{{args: []string{"cluster", "heal"}}}, nil
	}
	if len(c.nodes) == 0 {
		return nil, errors.New("a fault applies to one node; select it with --server")
	}
	return []command{c}, nil
}

// splitFaultFlags separates the words from the values of the flags. As on the command line, a flag may stand
// anywhere, and may be repeated. After an error, the words are those before the invalid flag.
func splitFaultFlags(args []string) (words []string, values map[string][]string, _ error) {
	values = map[string][]string{}
	set := flag.NewFlagSet("fault", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.Bool("json", false, "")
	set.Bool("no-discovery", false, "")
	for _, name := range strings.Fields("server for peers index direction timeout cluster-id key-file ca") {
		set.Func(name, "", func(value string) error {
			values[name] = append(values[name], value)
			return nil
		})
	}
	for {
		if err := set.Parse(args); err != nil || set.NArg() == 0 {
			return words, values, err
		}
		words, args = append(words, set.Arg(0)), set.Args()[1:]
	}
}

// listed returns the items of a flag whose values are separated by commas.
func listed(values []string) []string {
	return strings.Fields(strings.ReplaceAll(strings.Join(values, ","), ",", " "))
}
