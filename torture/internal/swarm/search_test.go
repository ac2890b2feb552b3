package swarm

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/internal/plain"
	"leasehold/internal/replay/seeded"
	"leasehold/torture/internal/oracle"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed of the search, or the seed to replay or shrink")
	seeds     = flag.Int("seeds", 0, "search this many seeds; 0 means as many as fit into -for, or a short run")
	duration  = flag.Duration("for", 0, "begin no further run after this time")
	workers   = flag.Int("workers", 1, "search in this many processes")
	keepGoing = flag.Bool("keep-going", false, "continue the search after a violation")
	crashes   = flag.Bool("crashes", false, "add crashes of the leader to the plan of each seed")
	manual    = flag.Uint64("manual", defaultManual, "run every `N`th seed in manual mode; 0 means none")
	slots     = flag.Uint64("slots", defaultSlots, "request slots in every `N`th seed; 0 means none")
	only      = flag.String("oracle", "", "consider only the violations that this oracle reports")
	replay    = flag.Bool("replay", false, "run one plan, and print its trace")
	shrink    = flag.Bool("shrink", false, "look for a simpler plan with the same violation")
	planFile  = flag.String("plan", "", "replay or shrink the plan in this `FILE` instead of the plan of -seed")
	verbose   = flag.Bool("trace", false, "add the logs of the nodes and their requests to the trace of a replay")
)

// The number of seeds of a search without flags, with and without -short.
const (
	shortSeeds   = 3
	defaultSeeds = 100
)

// These periods are coprime, so that all combinations occur.
const (
	defaultManual = 8
	defaultSlots  = 5
)

// A search of coveringSeeds or more is inconclusive unless it has seen every action, every event, an
// expiry, the admission of a waiter to a slot, and an election that fast failover started.
const coveringSeeds = 1000

// arguments returns the arguments of "go test" that run a test with a seed, and with the plan in a
// file if file is not empty. Without -args, "go test" would take an added -trace for its own flag.
func arguments(test string, seed uint64, file string, name oracle.Name) string {
	args := fmt.Sprintf("./torture/internal/swarm -v -timeout 0 -run Test%s -args -%s -seed %d -oracle %s", test, strings.ToLower(test), seed, name)
	if file != "" {
		return args + " -plan " + plain.Word(file)
	}
	if *crashes {
		args += " -crashes"
	}
	if *manual != defaultManual {
		args += fmt.Sprint(" -manual ", *manual)
	}
	if *slots != defaultSlots {
		args += fmt.Sprint(" -slots ", *slots)
	}
	return args
}

// howToReplay returns the advice on how to repeat a run that has failed.
func howToReplay(seed uint64, file string, name oracle.Name) string {
	return seeded.Advice(arguments("Replay", seed, file, name)) + "\nAdd -trace to see the logs of the nodes in the same run."
}

// planOf returns the plan of a seed under the flags.
func planOf(seed uint64) Plan {
	p := Generate(seed)
	if *crashes {
		p = p.WithLeaderCrashes(seed)
	}
	if *slots > 0 && seed%*slots == 0 {
		p = p.WithSlots(seed)
	}
	if *manual > 0 && seed%*manual == 0 {
		p = p.InManualMode(seed)
	}
	return p
}

func TestSearch(t *testing.T) {
	count := *seeds
	switch {
	case *replay || *shrink:
		t.Skip("-replay and -shrink run a single plan")
	case count > 0 || *duration > 0:
	case testing.Short():
		count = shortSeeds
	default:
		count = defaultSeeds
	}
	s := summary{begun: time.Now(), failed: map[oracle.Name][]uint64{}, actions: map[Action]int{}, events: map[Event]int{}, modes: map[string]tally{}}
	next := *firstSeed
	for r := range search(t, *workers, func() (uint64, bool) {
		next++
		return next - 1, (count == 0 || next-*firstSeed <= uint64(count)) && (*duration == 0 || time.Since(s.begun) < *duration)
	}) {
		s.add(t, r)
		if t.Failed() && !*keepGoing {
			break
		}
	}
	s.print(t)
}

// summary adds up the results of a search.
type summary struct {
	begun             time.Time
	seeds, grants     int
	expiries, admits  int
	duration, claimed time.Duration
	failed            map[oracle.Name][]uint64 // seeds
	actions           map[Action]int
	events            map[Event]int
	modes             map[string]tally // by the mode of fast failover
}

type tally struct{ seeds, earlyElections int }

// add prints the first violation of each oracle with its trace, and the next few in one line.
func (s *summary) add(t *testing.T, r result) {
	s.seeds, s.grants, s.duration, s.claimed = s.seeds+1, s.grants+r.Grants, s.duration+r.Duration, s.claimed+r.Claimed
	s.expiries, s.admits = s.expiries+r.Expiries, s.admits+r.Admits
	mode := planOf(r.Seed).FastFailover.mode()
	s.modes[mode] = tally{s.modes[mode].seeds + 1, s.modes[mode].earlyElections + r.EarlyElections}
	for action, n := range r.Actions {
		s.actions[action] += n
	}
	for event, n := range r.Events {
		s.events[event] += n
	}
	for _, v := range r.Violations {
		if *only != "" && string(v.Oracle) != *only {
			continue
		}
		s.failed[v.Oracle] = append(s.failed[v.Oracle], r.Seed)
		if n := len(s.failed[v.Oracle]); n == 1 {
			t.Errorf("seed %d violates %v\n%s\n%s\n%s\nTo find a simpler plan: %s %s", r.Seed, v, planOf(r.Seed).Setting(),
				strings.Join(r.Trace, "\n"), howToReplay(r.Seed, "", v.Oracle), seeded.GoTest, arguments("Shrink", r.Seed, "", v.Oracle))
		} else if n <= listedSeeds {
			t.Errorf("seed %d violates %v", r.Seed, v)
		}
	}
	if s.seeds%1000 == 0 {
		t.Logf("%d seeds in %v", s.seeds, time.Since(s.begun).Round(time.Second))
	}
}

// listedSeeds is how many failing seeds are printed for each oracle.
const listedSeeds = 10

func (s *summary) print(t *testing.T) {
	t.Logf("actions: %v", s.actions)
	t.Logf("events: %v", s.events)
	for _, mode := range slices.Sorted(maps.Keys(s.modes)) {
		t.Logf("fast failover %s: %d seeds, %d early elections", mode, s.modes[mode].seeds, s.modes[mode].earlyElections)
	}
	t.Logf("%d seeds in %v: %v of virtual time, liveness required during %v, %d grants, %d expiries, %d admits; %d oracles violated",
		s.seeds, time.Since(s.begun).Round(time.Second), s.duration.Round(time.Second), s.claimed.Round(time.Second), s.grants, s.expiries, s.admits, len(s.failed))
	for _, name := range slices.Sorted(maps.Keys(s.failed)) {
		failed := slices.Sorted(slices.Values(s.failed[name]))
		t.Logf("%-18s %5d seeds: %v", name, len(failed), failed[:min(len(failed), listedSeeds)])
	}
	if t.Failed() || s.seeds < coveringSeeds {
		return
	}
	if s.modes[allOn].earlyElections == 0 && *manual != 1 {
		t.Error("inconclusive: fast failover never started an election")
	}
	if s.expiries == 0 {
		t.Error("inconclusive: no grant expired")
	}
	if s.admits == 0 && *slots > 0 {
		t.Error("inconclusive: no leader admitted a waiter to a slot")
	}
	for _, action := range allActions() {
		if s.actions[action] == 0 && (*manual > 0 || !slices.Contains(manualActions, action)) {
			t.Errorf("inconclusive: the action %s never took effect", action)
		}
	}
	for _, event := range events {
		if s.events[event] == 0 {
			t.Errorf("inconclusive: the event %s never occurred", event)
		}
	}
}

// chosenPlan returns the plan of -plan or -seed.
func chosenPlan(t *testing.T) (p Plan) {
	if *planFile == "" {
		return planOf(*firstSeed)
	}
	text, err := os.ReadFile(*planFile)
	if err == nil {
		err = json.Unmarshal(text, &p)
	}
	if err != nil {
		t.Fatalf("read the plan: %v", err)
	}
	for _, s := range p.Steps {
		if actions[s.Do] == nil {
			t.Fatalf("read the plan: unknown action %q", s.Do)
		}
	}
	return p
}

func TestReplay(t *testing.T) {
	if !*replay {
		t.Skip("needs -replay")
	}
	var w worker
	defer w.close(t)
	p := chosenPlan(t)
	out := w.run(job{Seed: *firstSeed, Plan: p, Verbose: *verbose, KeepTrace: true})
	fmt.Printf("%v\n\n%s\n", p, strings.Join(out.Trace, "\n"))
	if out.Violates(oracle.Name(*only)) {
		t.Errorf("the run violates %v", out.Violations)
	}
	if out.Choices == 0 && !out.Violates(Crash) {
		t.Logf("This run was not seeded. To get the same run every time, replace \"go test\" with %q.", seeded.GoTest)
	}
}

func TestShrink(t *testing.T) {
	if !*shrink {
		t.Skip("needs -shrink")
	}
	var w worker
	defer w.close(t)
	p, begun, name := chosenPlan(t), time.Now(), oracle.Name(*only)
	out := w.run(job{Seed: *firstSeed, Plan: p})
	if !out.Violates(name) {
		t.Fatalf("the plan has no such violation; use the command that the search has printed, which begins with %q", seeded.GoTest)
	}
	if name == "" {
		name = out.Violations[0].Oracle
	}
	small := Shrink(p, func(q Plan) bool {
		if *duration > 0 && time.Since(begun) > *duration {
			return false
		}
		return w.run(job{Seed: *firstSeed, Plan: q}).Violates(name)
	})
	text, err := json.MarshalIndent(small, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "leasehold-swarm-")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "plan.json")
	if err := os.WriteFile(file, text, 0o644); err != nil {
		t.Fatal(err)
	}
	t.Errorf("%d of %d steps are enough to violate %s:\n%v\n%s", len(small.Steps), len(p.Steps), name, small, howToReplay(*firstSeed, file, name))
}

// TestProfile runs seeds in this process, for -cpuprofile.
func TestProfile(t *testing.T) {
	if flag.Lookup("test.cpuprofile").Value.String() == "" {
		t.Skip("needs -cpuprofile")
	}
	for i := range uint64(max(*seeds, 1)) {
		job{Seed: *firstSeed + i, Plan: planOf(*firstSeed + i)}.run(t)
	}
}
