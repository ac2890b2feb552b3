package main

import (
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// comparison holds the settings from the command line.
type comparison struct {
	peers    []peer // in the order of the columns
	ports    ports
	delays   delays
	separate bool // each client has its own instance of the client library
	works    []work
	faults   []fault
	busy     []int // numbers of clients that work during a fault
	rounds   int
	trials   int           // number of trials of each fault in each round
	measured time.Duration // length of the measured period of each run
	dir      string        // parent directory for the nodes' data
	program  string        // path of the leasehold binary
	certs    string        // directory for the certificates of leasehold; empty without TLS
}

func parse(flags *flag.FlagSet, args []string) (c comparison, err error) {
	peers := flags.String("peers", "etcd zookeeper leasehold", "`names` of the peers to measure")
	etcdProgram := flags.String("etcd", "etcd", "`path` of the etcd binary")
	classpath := flags.String("zookeeper", "", "`classpath` of ZooKeeper")
	flags.StringVar(&c.program, "leasehold", "leasehold", "`path` of the leasehold binary")
	baseline := flags.String("baseline", "", "`path` of a second leasehold binary to compare with")
	useTLS := flags.Bool("tls", false, "run leasehold and the baseline with TLS")
	flags.IntVar(&c.ports.nodes, "nodes", 3, "`number` of nodes in each cluster")
	flags.IntVar(&c.ports.base, "port", 20000, "base `port`; the four ports per node that follow it must be free")
	flags.DurationVar(&c.delays.flush, "flush", 0, "time that is added to every flush; needs strace")
	flags.DurationVar(&c.delays.roundTrip, "rtt", 0, "time that is added to every round trip between nodes")
	flags.BoolVar(&c.separate, "separate", false, "give each client its own connections, like a separate program")
	names := flags.String("works", "cycle renew queue crash freeze", "`names` of the workloads")
	clients := flags.String("clients", "1 64 256", "`numbers` of clients in cycle and renew; queue always uses 8 and 64")
	busy := flags.String("busy", "1", "`numbers` of busy clients in crash and freeze")
	flags.IntVar(&c.rounds, "rounds", 3, "number of times each peer is measured")
	flags.IntVar(&c.trials, "trials", 2, "number of leader crashes, and of freezes, in each round")
	flags.DurationVar(&c.measured, "duration", 4*time.Second, "duration of each run")
	flags.StringVar(&c.dir, "dir", ".", "`directory` for the nodes' data; it should be on a real disk")
	if err := flags.Parse(args); err != nil {
		return c, err
	}
	switch {
	case flags.NArg() > 0:
		return c, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case c.rounds < 1 || c.trials < 1 || c.measured <= 0:
		return c, errors.New("rounds, trials and duration must be positive")
	case c.delays.flush < 0 || c.delays.roundTrip < 0:
		return c, errors.New("flush and rtt must not be negative")
	case c.ports.nodes < 3:
		return c, fmt.Errorf("invalid number of nodes %d: must be at least 3", c.ports.nodes)
	}
	if *useTLS {
		c.certs = filepath.Join(c.dir, "peers.certs."+rand.Text())
	}
	c.ports.relayed = c.delays.roundTrip > 0
	current := leasehold{name: currentName, program: c.program, certs: c.certs, direct: c.ports.relayed}
	c.peers, err = choosePeers(list(*peers), etcd{*etcdProgram}, zookeeper{*classpath}, current)
	if err != nil {
		return c, err
	}
	if *baseline != "" {
		other := current
		other.name, other.program = baselineName, *baseline
		c.peers = append(c.peers, other)
	}
	if c.busy, err = parseCounts(*busy, 0); err != nil {
		return c, err
	}
	counts, err := parseCounts(*clients, 1)
	if err != nil {
		return c, err
	}
	if c.works, c.faults, err = chooseWorks(list(*names), counts); err != nil {
		return c, err
	}
	// The delays would distort a fault. For example, a relay would hide a crash.
	if c.delays != (delays{}) && len(c.faults) > 0 {
		return c, errors.New("crash and freeze cannot be measured with delays; set WORKS='cycle renew queue'")
	}
	return c, nil
}

// list splits text at spaces and commas.
func list(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

// choosePeers returns the peers that are named, in the order of all.
func choosePeers(names []string, all ...peer) (chosen []peer, err error) {
	for _, p := range all {
		others := slices.DeleteFunc(names, func(name string) bool { return strings.EqualFold(name, p.String()) })
		if len(others) < len(names) {
			chosen = append(chosen, p)
		}
		names = others
	}
	switch {
	case len(names) > 0:
		return nil, fmt.Errorf("unknown peer %q: must be etcd, zookeeper or leasehold", names[0])
	case len(chosen) == 0:
		return nil, errors.New("the list of peers is empty")
	}
	return chosen, nil
}

func parseCounts(text string, least int) (counts []int, err error) {
	for _, word := range list(text) {
		count, err := strconv.Atoi(word)
		if err != nil || count < least {
			return nil, fmt.Errorf("invalid number of clients %q: must be an integer of at least %d", word, least)
		}
		counts = append(counts, count)
	}
	if len(counts) == 0 {
		return nil, errors.New("a list of numbers of clients is empty")
	}
	return counts, nil
}

func chooseWorks(names []string, clients []int) (ws []work, fs []fault, err error) {
	if len(names) == 0 {
		return nil, nil, errors.New("the list of workloads is empty")
	}
	for _, name := range names {
		if i := slices.IndexFunc(faults, func(f fault) bool { return f.name == name }); i >= 0 {
			fs = append(fs, faults[i])
			continue
		}
		i := slices.IndexFunc(works, func(w work) bool { return w.name == name })
		if i < 0 {
			return nil, nil, fmt.Errorf("unknown workload %q: must be cycle, renew, queue, crash or freeze", name)
		}
		w := works[i]
		if w.clients == nil {
			w.clients = clients
		}
		ws = append(ws, w)
	}
	return ws, fs, nil
}
