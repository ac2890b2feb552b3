package torture

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"leasehold/faults"
	"leasehold/torture/check"
	"leasehold/torture/history"
	"leasehold/torture/internal/nemesis"
	"leasehold/torture/work"
)

// Outcome is what came of a run.
type Outcome struct {
	Config   Config
	History  *history.History
	Report   check.Report
	Applied  faults.Schedule // what was done, with the nodes that were found
	Skipped  []string        // what could not be done, and why
	LateCPU  time.Duration   // the longest that this machine let a process wait
	LateDisk time.Duration   // the longest that it took a write to reach the disk
	Notes    []string        // what else a reader has to know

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
	out := r.judge()
	return out, out.write()
}

// run is one run of the tool.
type run struct {
	cfg      Config
	file     *os.File // of the history
	recorder *history.Recorder
	log      *work.Log
	cluster  *cluster
	monitor  *monitor
	nemesis  *nemesis.Nemesis
	machine  *machine
	notes    []string
}

// open makes the folder.
func (r *run) open() error {
	if err := os.MkdirAll(r.cfg.Out, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(r.cfg.Out)
	if err != nil {
		return err
	}
	if len(entries) > 0 {
		return fmt.Errorf("directory %s is not empty", r.cfg.Out)
	}
	r.file, err = os.Create(filepath.Join(r.cfg.Out, historyFile))
	r.recorder = history.NewRecorder(r.file)
	return err
}

// do is the run itself. No process of it is left when it returns.
func (r *run) do(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if r.cluster, err = prepare(ctx, &r.cfg); err != nil {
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
	r.machine = newMachine(r.cfg.Out)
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
	for _, n := range r.cluster.nodes {
		r.nemesis.Supervise(ctx, n.id)
	}
	background.Go(func() { r.monitor.watch(ctx) })
	background.Go(func() { r.machine.watch(ctx) })
	background.Go(func() { newProgress(r).report(ctx) })
	injecting.Go(func() { r.nemesis.Play(ctx, schedule) })
	err := work.Run(ctx, r.work())
	injecting.Wait()
	if err == nil && ctx.Err() == nil {
		r.finish(ctx)
	}
	return cause(ctx, err)
}

// cause is why ctx has ended, or err if it has not.
func cause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (r *run) work() work.Config {
	w := work.DefaultConfig()
	w.Servers, w.Seed, w.Log, w.Until = r.cluster.addresses(), r.cfg.Seed, r.log, r.cfg.Duration
	w.Dial = func(string) work.Dial { return new(net.Dialer).DialContext }
	return w
}

// finish waits until all nodes have the same entry, and reads what has not been read of their
// logs. Without it nothing can be said of answers that the log does not have.
func (r *run) finish(ctx context.Context) {
	const atMost = 20 * time.Second
	err := r.cluster.until(ctx, atMost, "the same entry on all nodes", converged)
	if err == nil {
		err = r.monitor.finish(ctx)
	}
	if err != nil {
		r.notes = append(r.notes, "the end of the log was not read: "+err.Error())
	}
	r.nemesis.RecordQuorumLoss()
	r.log.Add(history.End{At: r.log.Now(), LogComplete: err == nil})
}

// judge checks the history.
func (r *run) judge() *Outcome {
	out := &Outcome{Config: r.cfg, History: r.recorder.History(), Applied: r.nemesis.Applied(), Skipped: r.nemesis.Skipped(), Notes: r.notes}
	out.LateCPU, out.LateDisk = r.machine.late()
	if err := r.recorder.Err(); err != nil {
		out.Notes = append(out.Notes, "the history file is incomplete: "+err.Error())
	}
	out.check(params(out.Applied, r.cfg.Nodes, r.cfg.Duration, out.LateCPU+out.LateDisk, r.cfg.BlackBox))
	return out
}
