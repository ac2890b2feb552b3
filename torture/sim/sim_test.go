package sim

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"leasehold/faults"
	"leasehold/internal/plain"
	"leasehold/internal/replay/seeded"
	"leasehold/lease"
	"leasehold/torture/check"
)

var (
	seeds      = flag.Int("seeds", 0, "number of seeds to simulate, starting at -seed; if neither is set, as many as fit into -for")
	lasting    = flag.Duration("for", 20*time.Second, "start no further seed after this time, unless -seeds or -seed is set")
	seed       = flag.Uint64("seed", 0, "the seed to simulate, or the first seed if -seeds is set")
	minutes    = flag.Int("minutes", 0, "virtual minutes of each simulation; 0 means 5, or 1 if neither -seeds nor -seed is given")
	withFaults = flag.Bool("faults", true, "inject faults")
	slots      = flag.Bool("slots", true, "add clients that request slots")
	schedule   = flag.String("schedule", "", "use the schedule in this `FILE` instead of generating one from the seed")
	shrink     = flag.Duration("shrink", 2*time.Minute, "time limit for finding a smaller schedule that still fails")
	out        = flag.String("out", "", "save the files of failed runs in this `DIRECTORY`; if empty, a new one is created")
)

// TestSim runs one simulation for each seed. It checks that a cluster keeps its guarantees under many
// concurrent faults, with clients that pause, retry and send late requests.
func TestSim(t *testing.T) {
	first, least, bounded := max(*seed, 1), max(*seeds, 1), *seeds == 0 && *seed == 0 && *schedule == ""
	if bounded {
		least = 2 // with three nodes and with five
		if testing.Short() {
			least, *lasting = 1, 0
		}
	}
	if *minutes == 0 {
		*minutes = 5
		if bounded {
			*minutes = 1
		}
	}
	a := &totals{t: t, begun: time.Now(), planned: *seeds}
	for a.done < least || bounded && time.Since(a.begun) < *lasting {
		s := first + uint64(a.done)
		t.Run(fmt.Sprintf("seed=%d", s), func(t *testing.T) { a.simulate(t, configOf(t, s, time.Duration(*minutes)*time.Minute)) })
		a.done++
	}
	a.judge()
}

// configOf returns the configuration of a seed. An odd seed has three nodes, and an even seed five.
func configOf(t *testing.T, seed uint64, duration time.Duration) Config {
	t.Helper()
	c := Config{Seed: seed, Nodes: 5 - 2*int(seed%2), Duration: duration, Slots: *slots}
	switch {
	case *schedule != "":
		file, err := os.Open(*schedule)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if c.Schedule, err = faults.ReadSchedule(file); err != nil {
			t.Fatalf("%s: %v", *schedule, err)
		}
	case *withFaults:
		c.Schedule = Generate(seed, NodeIDs(c.Nodes), c.Duration)
	}
	return c
}

// runSeeded runs a simulation whose seed also decides the choices of the runtime, if the binary was
// built for that. It returns the result of seeded.Run too.
func runSeeded(t *testing.T, c Config) (o Outcome, choices uint64) {
	choices = seeded.Run(t, c.Seed, func() { o = Run(t, c) })
	return o, choices
}

// totals adds up the results of all seeds.
type totals struct {
	t       *testing.T
	begun   time.Time
	planned int // number of seeds that -seeds requests
	done    int
	sum     check.Evidence
	admits  int // entries that admit a waiter to a slot
}

// simulate runs and checks the simulation of one seed.
func (a *totals) simulate(t *testing.T, c Config) {
	begun := time.Now()
	o, _ := runSeeded(t, c)
	ran := time.Since(begun)
	v := Judge(o)
	a.add(v.Evidence)
	for _, e := range o.History.Merge().Entries {
		if _, ok := e.Command.(lease.Admit); ok {
			a.admits++
		}
	}
	t.Logf("%v in %v, checked in %v: %s; %d steps had no target", c.Duration, ran.Round(time.Millisecond), (time.Since(begun) - ran).Round(time.Millisecond), v.Evidence, len(o.Skipped))
	if v.Report.Verdict == check.Holds {
		return
	}
	var text strings.Builder
	_ = v.Write(&text) // writing to a strings.Builder cannot fail
	t.Errorf("%s\n%s", &text, howToReplay(c, *schedule))
	if v.Report.Verdict == check.IsViolated {
		a.keep(t, o, v)
	}
}

func (a *totals) add(e check.Evidence) {
	a.sum.Operations += e.Operations
	a.sum.Installed += e.Installed
	a.sum.Snapshots += e.Snapshots
	a.sum.Terms += e.Terms
	a.sum.Expiries += e.Expiries
	done, took := a.done+1, time.Since(a.begun)
	if left := a.planned - done; a.planned > 5 && (done == 3 || done%50 == 0) {
		fmt.Printf("%d of %d seeds in %v; the rest will take about %v\n", done, a.planned, took.Round(time.Second), (took / time.Duration(done) * time.Duration(left)).Round(time.Second))
	}
}

// judge requires the kinds of evidence that a single seed may lack, but that must occur in some seed.
func (a *totals) judge() {
	if a.done > 1 && *withFaults && a.sum.Installed == 0 {
		a.t.Errorf("inconclusive: in %d simulations no snapshot was installed from a leader", a.done)
	}
	if a.done > 1 && *slots && a.admits == 0 {
		a.t.Errorf("inconclusive: in %d simulations no leader admitted a waiter to a slot", a.done)
	}
	a.t.Logf("%d seeds: %d operations, %d terms, %d expiries, %d admits, %d snapshots, %d of them installed from a leader", a.done, a.sum.Operations, a.sum.Terms, a.sum.Expiries, a.admits, a.sum.Snapshots+a.sum.Installed, a.sum.Installed)
}

// keep saves the files of a failed run, and looks for a smaller schedule that fails too.
func (a *totals) keep(t *testing.T, o Outcome, v Verdict) {
	dir := *out
	if dir == "" {
		var err error
		if dir, err = os.MkdirTemp("", "leasehold-sim-"); err != nil {
			t.Error(err)
			return
		}
	}
	name := func(what string) string { return filepath.Join(dir, fmt.Sprintf("seed-%d-%s", o.Config.Seed, what)) }
	write(t, name("report.txt"), v.Write)
	write(t, name("history.jsonl"), func(w io.Writer) error { return writeHistory(w, o.History) })
	write(t, name("schedule.jsonl"), o.Config.Schedule.Write)
	t.Logf("saved %s; looking for a smaller schedule", name("*"))
	small := shrunk(t, o.Config, v.Violated())
	if len(small) < len(o.Config.Schedule) {
		write(t, name("smaller.jsonl"), small.Write)
		t.Logf("%d of %d steps are enough. %s", len(small), len(o.Config.Schedule), howToReplay(o.Config, name("smaller.jsonl")))
	}
}

// shrunk returns the smallest schedule found that violates one of the given properties.
func shrunk(t *testing.T, c Config, ids []string) faults.Schedule {
	until := time.Now().Add(*shrink)
	return Shrink(c.Schedule, func() bool { return time.Now().Before(until) }, func(s faults.Schedule) bool {
		c.Schedule = s
		o, _ := runSeeded(t, c)
		return Judge(o).Shares(ids)
	})
}

// howToReplay returns the advice on how to repeat a simulation. Its schedule is in file, unless file
// is empty.
func howToReplay(c Config, file string) string {
	args := fmt.Sprintf("./torture/sim -run TestSim -v -seed %d -minutes %d -shrink 0", c.Seed, int(c.Duration/time.Minute))
	if file != "" {
		if path, err := filepath.Abs(file); err == nil {
			file = path
		}
		args += " -schedule " + plain.Word(file)
	} else if !*withFaults {
		args += " -faults=false"
	}
	if !c.Slots {
		args += " -slots=false"
	}
	return seeded.Advice(args)
}

func write(t *testing.T, path string, to func(io.Writer) error) {
	t.Helper()
	file, err := os.Create(path)
	if err != nil {
		t.Error(err)
		return
	}
	if err := errors.Join(to(file), file.Close()); err != nil {
		t.Errorf("%s: %v", path, err)
	}
}
