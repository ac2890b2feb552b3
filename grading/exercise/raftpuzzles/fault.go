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

// parseFault accepts only the faults whose effect depends neither on chance nor on the speed of messages. The
// replay passes the flags to the real command, which checks their values. It omits the flags that select the
// student's own cluster and its credentials.
func parseFault(args []string) ([]command, error) {
	words, values, err := splitFaultFlags(args)
	kind := ""
	if len(words) > 0 {
		kind = strings.ReplaceAll(words[0], "-", "_")
	}
	switch {
	case errors.Is(err, flag.ErrHelp), kind == "list", kind == "help", kind == "" && err == nil:
		return nil, nil
	case kind != "cut" && kind != "entry_limit" && kind != "heal":
		return nil, errors.New(`of "leasehold fault", the check can replay only cut, entry_limit and heal`)
	case slices.Contains(listed(values["peers"]), faults.Clients):
		return nil, errors.New("the check cannot replay a cut from the clients, because it could not observe that node")
	case err != nil:
		return typo("%s", strings.Replace(err.Error(), ": -", ": --", 1))
	case len(words) > 1 && (kind != "heal" || !faultID.MatchString(strings.Join(words[1:], " "))):
		return typo("unexpected argument %q", strings.Join(words[1:], " "))
	case strings.Contains(strings.Join(args, ""), "\x00"):
		return typo("a flag of fault %s contains a null character", kind)
	case kind == "heal" && len(values["for"]) > 0:
		return typo("fault %s has no flag --for", kind)
	case kind != "heal" && len(values["for"]) == 0:
		return typo("fault %s needs the flag --for, as in --for 1h", kind)
	}

	c := command{args: append([]string{"fault"}, words...)}
	for _, value := range values["for"] { // the replay may lengthen the fault, so the real command does not see this value
		if c.lasts, err = time.ParseDuration(value); err != nil || c.lasts < time.Millisecond || c.lasts > faults.DurationLimit {
			return typo("--for must be a duration from 1ms to 24h, not %q", value)
		}
	}
	for _, name := range []string{"peers", "index", "direction", "timeout"} {
		for _, value := range values[name] {
			c.args = append(c.args, "--"+name, value)
		}
	}
	for _, server := range listed(values["server"]) {
		node, _, err := parseAddress(server)
		if err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, node)
	}
	namesAllNodes := len(c.nodes) == 0 || slices.Contains(c.nodes, "leader")
	if namesAllNodes && slices.Equal(words, []string{"heal"}) {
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
