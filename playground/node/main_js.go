// Command node is a leasehold node that runs in a browser, as one WebAssembly instance. The file
// ../site/machine.mjs starts it, and provides its network and its disk. The same program also runs the
// commands of the terminal; see command_js.go.
package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"syscall/js"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/httpapi"
)

// electionTimeout is the same as in the slow mode of a local cluster. It is long enough to watch, and it tolerates a
// computer on which all five nodes stall for a moment.
const electionTimeout = 3 * time.Second

// script makes the web UI offer the actions and the commands of a local cluster. The page performs them.
const script = "scripts/cluster.sh"

func main() {
	// The machine's Instance for this node is in that variable only while the program starts.
	instance := js.Global().Get("startingInstance")
	if instance.Get("command").Truthy() {
		os.Exit(runCommand(instance))
	}
	logger := hclog.New(&hclog.LoggerOptions{Name: os.Getenv("ID")})
	err := serve(instance, logger)
	logger.Error("exiting", "reason", err)
}

// serve runs the node until it fails. The machine never stops a node gracefully.
func serve(instance js.Value, logger hclog.Logger) error {
	cfg, err := configure(logger)
	if err != nil {
		return err
	}
	cfg.Disk, cfg.Network = disk{instance.Get("disk")}, newNetwork(instance)
	node, err := cluster.Open(cfg)
	if err != nil {
		return err
	}
	api, err := httpapi.New(httpapi.Config{
		Backend: node, Founders: cfg.Founders, MinTTL: cfg.MinTTL, MaxTTL: cfg.MaxTTL, Logger: logger.Named("http"),
		Lab: cfg.Lab, LabControl: script, Trace: node.Trace(), Manual: node.Manual(), ClusterCommand: script,
	})
	if err != nil {
		return err
	}
	served := make(chan error, 1)
	go func() { served <- api.Serve(node.HTTP()) }()
	select {
	case <-node.Failed():
		return node.Err()
	case err := <-served:
		return fmt.Errorf("serve HTTP: %w", err)
	}
}

// configure reads the environment variables ID, CLUSTER, LAB_MANUAL and LAB_CUT, which stand for the
// flags of "leasehold serve" with those names.
func configure(logger hclog.Logger) (cluster.Config, error) {
	cfg := cluster.DefaultConfig()
	cfg.ID, cfg.Logger, cfg.Version = os.Getenv("ID"), logger, "playground"
	for member := range strings.SplitSeq(os.Getenv("CLUSTER"), ",") {
		id, address, _ := strings.Cut(member, "=")
		cfg.Founders = append(cfg.Founders, cluster.Peer{ID: id, Address: address})
		if id == cfg.ID {
			cfg.Address = address
		}
	}
	cfg.HeartbeatTimeout, cfg.ElectionTimeout = electionTimeout, electionTimeout
	cfg.FastFailover = false
	cfg.Lab = lab.New(logger.Named("lab"), rand.Uint64())
	cfg.Trace, cfg.Manual = true, os.Getenv("LAB_MANUAL") == "true"
	peers := os.Getenv("LAB_CUT")
	if peers == "" {
		return cfg, nil
	}
	_, err := cfg.Lab.Begin(faults.Fault{Kind: faults.Cut, Peers: strings.Split(peers, ","), DurationMillis: faults.DurationLimit.Milliseconds()})
	return cfg, err
}
