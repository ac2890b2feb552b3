package torture

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"leasehold/faults"
	"leasehold/internal/litter"
	"leasehold/internal/machine"
	"leasehold/internal/process"
	"leasehold/torture/check"
	"leasehold/torture/history"
	"leasehold/torture/internal/nemesis"
	"leasehold/torture/work"
)

var errStopped = errors.New("the run has ended")

// Outcome is the result of a run.
type Outcome struct {
	Config   Config
	History  *history.History
	Report   check.Report
	Applied  faults.Schedule // injected steps, with node IDs and actual start times
	Skipped  []string        // steps that could not be injected, with the reasons
	LateCPU  time.Duration   // longest scheduling delay on this machine
	LateDisk time.Duration   // longest disk write on this machine
	Notes    []string        // further remarks for the report

	params check.Params
	drawn  []string // files that Porcupine drew
}

// Run runs the test, checks the history, and saves the results in cfg.Out. It returns an error if
// the tool fails or ctx ends. Violations are not errors; they are in the Outcome.
//
// A node that cannot be restarted ends the run early, with an error. The exception is a node that
// has stopped permanently, for example because its state diverged. That indicates a bug, so the
// history up to that point is checked.
func Run(ctx context.Context, cfg Config) (*Outcome, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if !process.Supported {
		return nil, errors.New("torture pauses processes, which needs a Unix system such as Linux or macOS")
	}
	r := &run{cfg: cfg}
	if err := r.open(); err != nil {
		return nil, err
	}
	defer r.file.Close()
	if err := r.do(ctx); errors.Is(err, errNoRestart) {
		r.notes = append(r.notes, "the run ended early: "+err.Error())
	} else if err != nil {
		return nil, err
	}
	out := r.outcome()
	return out, out.write()
}

// run holds the state of one call of [Run].
type run struct {
	cfg      Config
	file     *os.File // history file
	recorder *history.Recorder
	log      *work.Log
	cluster  *cluster
	monitor  *monitor
	nemesis  *nemesis.Nemesis
	machine  *machine.Meter
	notes    []string
}

// open creates the output directory and the history file.
func (r *run) open() error {
	if err := os.MkdirAll(r.cfg.Out, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(r.cfg.Out)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !litter.Is(e.Name()) }) {
		return fmt.Errorf("directory %s is not empty", r.cfg.Out)
	}
	r.file, err = os.Create(filepath.Join(r.cfg.Out, historyFile))
	r.recorder = history.NewRecorder(r.file)
	return err
}

// do starts the cluster and plays the schedule. All processes have exited when it returns.
func (r *run) do(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if r.cluster, err = prepare(&r.cfg); err != nil {
		return err
	}
	defer os.RemoveAll(filepath.Join(r.cfg.Out, "data"))
	defer r.cluster.close()
	if err := r.cluster.open(ctx); err != nil {
		return cause(ctx, err)
	}
	r.log = work.NewLog(r.recorder)
	r.log.Add(history.Run{Title: r.cfg.title(), Seed: r.cfg.Seed, Version: r.cfg.Version, Command: r.cfg.Command})
	r.monitor = newMonitor(r.cluster, r.log)
	r.nemesis = nemesis.New(&realNodes{r.cluster, r.monitor, r.log, cancel}, r.cluster.ids(), r.log)
	schedule, err := r.cfg.schedule(r.cluster.ids())
	if err != nil {
		return err
	}
	return r.play(ctx, cancel, schedule)
}

// play runs the clients, the nemesis and the monitors concurrently until the clients have finished.
func (r *run) play(ctx context.Context, cancel context.CancelCauseFunc, schedule faults.Schedule) error {
	var background, injecting sync.WaitGroup
	defer r.nemesis.Wait()
	defer background.Wait()
	defer cancel(errStopped)
	for _, n := range r.cluster.Nodes {
		r.nemesis.Supervise(ctx, n.ID)
	}
	background.Go(func() { r.monitor.watch(ctx) })
	r.machine = machine.Watch(r.cfg.Out)
	background.Go(func() { <-ctx.Done(); r.machine.Stop() })
	background.Go(func() { newProgress(r).report(ctx) })
	injecting.Go(func() { r.nemesis.Play(ctx, schedule) })
	err := work.Run(ctx, r.work())
	injecting.Wait()
	if err == nil && ctx.Err() == nil {
		r.finish(ctx)
	}
	return cause(ctx, err)
}

// cause returns the cause of ctx if ctx has ended, and err otherwise.
func cause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (r *run) work() work.Config {
	w := work.DefaultConfig()
	w.Servers, w.Seed, w.Log, w.Until = r.cluster.Members.Addresses(), r.cfg.Seed, r.log, r.cfg.Duration
	w.Dial = func(string) work.Dial { return new(net.Dialer).DialContext }
	return w
}

// finish waits until all nodes have applied the same entries, and reads the rest of their logs.
// Without the complete log, a response whose entry is missing cannot be checked.
func (r *run) finish(ctx context.Context) {
	err := r.cluster.Await(ctx, "the same entry on all nodes", converged)
	if err == nil {
		err = r.monitor.finish(ctx)
	}
	if err != nil {
		r.notes = append(r.notes, "the end of the log was not read: "+err.Error())
	}
	r.nemesis.RecordQuorumLoss()
	r.log.Add(history.End{At: r.log.Now(), LogComplete: err == nil})
}

// outcome checks the history and returns the result.
func (r *run) outcome() *Outcome {
	out := &Outcome{Config: r.cfg, History: r.recorder.History(), Applied: r.nemesis.Applied(), Skipped: r.nemesis.Skipped(), Notes: r.notes}
	out.LateCPU, out.LateDisk = r.machine.Longest()
	if err := r.recorder.Err(); err != nil {
		out.Notes = append(out.Notes, "the history file is incomplete: "+err.Error())
	}
	out.check(params(out.Applied, r.cfg.Nodes, r.cfg.Duration, out.LateCPU+out.LateDisk, r.cfg.BlackBox))
	return out
}
