package torture

import (
	"fmt"
	"io"
	"time"

	"leasehold/faults"
	"leasehold/torture/sets"
)

// Config describes a run.
type Config struct {
	// Program is the path of the leasehold binary to test.
	Program string
	// Version is the version of that binary. It appears in the report.
	Version string
	// Command is the command line that repeats the run. It appears in the report.
	Command string

	Seed     uint64
	Nodes    int           // 3 or 5
	Duration time.Duration // how long the clients work; the last 15 s have no faults
	Faults   string        // the name of a fault set
	// Schedule, if it is not nil, is played instead of the fault set.
	Schedule faults.Schedule
	// BlackBox also checks that the responses are linearizable without consulting the log.
	BlackBox bool

	// Out is the directory for the files of the run. It must be empty or not exist yet.
	Out string
	// Port is the port of the first node, and the other nodes use the following ports. If Port is 0,
	// free ports are chosen.
	Port int
	// Progress receives a status line every few seconds.
	Progress io.Writer
}

// recoveryTime is the period without faults at the end of a run.
const recoveryTime = 15 * time.Second

// MinDuration is the shortest duration of a run. It leaves time for a few faults.
const MinDuration = recoveryTime + 10*time.Second

// DefaultConfig returns the default settings. The caller must still set Program and Out.
func DefaultConfig() Config {
	return Config{Seed: 1, Nodes: 3, Duration: 40 * time.Second, Faults: "mixed", Progress: io.Discard}
}

// Validate returns an error if the configuration is invalid.
func (c *Config) Validate() error {
	switch {
	case c.Nodes != 3 && c.Nodes != 5:
		return fmt.Errorf("invalid number of nodes %d: must be 3 or 5", c.Nodes)
	case c.Duration < MinDuration:
		return fmt.Errorf("invalid duration %v: must be at least %v, because the last %v have no faults", c.Duration, MinDuration, recoveryTime)
	case c.Duration > 24*time.Hour:
		return fmt.Errorf("invalid duration %v: must be at most 24h", c.Duration)
	case c.Port != 0 && (c.Port < 1024 || c.Port+c.Nodes > 65535):
		return fmt.Errorf("invalid port %d: must be from 1024 to %d", c.Port, 65535-c.Nodes)
	case c.Out == "" || c.Program == "":
		return fmt.Errorf("the program and the output directory are required")
	}
	if c.Schedule != nil {
		return nil
	}
	_, err := sets.Named(c.Faults)
	return err
}

// schedule returns c.Schedule, or generates a schedule from the fault set.
func (c *Config) schedule(nodes []string) (faults.Schedule, error) {
	if c.Schedule != nil {
		return c.Schedule, nil
	}
	set, err := sets.Named(c.Faults)
	return set.Schedule(c.Seed, nodes, c.Duration-recoveryTime), err
}

// title describes the run in one line.
func (c *Config) title() string {
	what := "faults " + c.Faults
	if c.Schedule != nil {
		what = fmt.Sprintf("a given schedule of %d faults", len(c.Schedule))
	}
	return fmt.Sprintf("%d nodes, %v, %s", c.Nodes, c.Duration, what)
}

// Takes estimates the total time of a run, including the start of the nodes and the final check.
func (c *Config) Takes() time.Duration { return c.Duration + 5*time.Second }
