package main

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func parseLine(line string) (comparison, error) {
	return parse(flag.NewFlagSet("peers", flag.ContinueOnError), strings.Fields(line))
}

func TestParse_ChoosesPeersInColumnOrder(t *testing.T) {
	for line, want := range map[string]string{
		"":                                     "[etcd ZooKeeper leasehold]",
		"-peers leasehold,ZooKeeper,leasehold": "[ZooKeeper leasehold]",
		"-peers leasehold -baseline old":       "[leasehold baseline]",
	} {
		if c, err := parseLine(line); fmt.Sprint(c.peers) != want || err != nil {
			t.Errorf("%q chooses %v, %v; want %s", line, c.peers, err, want)
		}
	}
}

func TestParse_AppliesNodesAndTLSToBothPrograms(t *testing.T) {
	c, err := parseLine("-peers leasehold -leasehold new -baseline old -nodes 5 -tls=1")
	if err != nil {
		t.Fatal(err)
	}
	for i, program := range []string{"new", "old"} {
		args, err := c.peers[i].command(c.ports, 0, "data")
		if err != nil || args[0] != program || !slices.Contains(args, "--tls-cert") ||
			!strings.Contains(strings.Join(args, " "), ",n5=127.0.0.1:20005 ") {
			t.Errorf("the command of %s is %q, %v", c.peers[i], args, err)
		}
	}
}

func TestParse_NamesTheCauseOfBadInput(t *testing.T) {
	for line, want := range map[string]string{
		"-peers etcd,consul": `unknown peer "consul"`,
		"-peers ,":           "peers is empty",
		"-works crash,pause": `unknown workload "pause"`,
		"-works ,":           "workloads is empty",
		"-nodes 2":           "at least 3",
		"-trials 0":          "must be positive",
		"-rtt -1ms":          "must not be negative",
		"-rtt 1ms":           "cannot be measured with delays",
		"-flush 1ms":         "cannot be measured with delays",
		"-busy -1":           `clients "-1"`,
		"-busy ,":            "clients is empty",
		"-clients 0":         `clients "0"`,
		"crash":              `unexpected argument "crash"`,
	} {
		if _, err := parseLine(line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", line, err, want)
		}
	}
}
