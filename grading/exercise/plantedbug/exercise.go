// Package plantedbug is exercise 4, in which a student finds and fixes a bug in leasehold itself.
//
//	repository + bug ──▶ working copy ──▶ the student's edits
//	 (bugs.go)            (copy.go)               │ go test -overlay
//	                                              ▼
//	                                 torture/sim records a run (simulate.go)
//	                                              │ history, and the effects of each log entry
//	                                              ▼
//	                                 diagnose (diagnose.go, table.go, timers.go)
//
// The simulation is seeded (see package replay), so the same code always gives the same story.
//
// The simulation only records. This process checks the history, and replays the log with its own
// package lease, which the student's edits do not reach. That replay is the reference with which
// the student's table is compared. The check does not depend on which bug was planted.
package plantedbug

import (
	"context"
	"path/filepath"
	"time"

	"leasehold/faults"
	"leasehold/grading/exercise"
	"leasehold/internal/replay"
)

// The numbers of the rules.
const (
	ruleEndedToken = iota + 1
	ruleFencing
	ruleRetry
	ruleQueue
	ruleDeterminism
	ruleSnapshot
	ruleNeverEarly
	ruleTakeover
	ruleNeverLate
	ruleUnchanged
)

// Exercise is exercise 4.
var Exercise = exercise.Exercise{
	Number: 4, Name: "4-find-the-bug", Title: "Find and fix a planted bug",
	Rules: []string{
		"A token has an effect on a lease only while its grant is live, and only for its holder.",
		"A register refuses a write whose token is lower than a token that it has accepted.",
		"A request creates at most one grant, no matter how often or how late it is retried.",
		"Waiters receive a lease in the order in which they joined its queue.",
		"Nodes that have applied the same log entries have the same state.",
		"A node that has restored a snapshot behaves like a node that has applied the whole log.",
		"A grant does not expire until a full TTL after its last renewal, and a lock delay is never shortened.",
		"A new leader restarts every TTL and every lock delay at its full length.",
		"While the leader is healthy, a grant or lock delay ends as soon as its time has passed.",
		"Everything else works as it does in leasehold without the bug.",
	},
	Prepare: prepare,
	Stages: []exercise.Stage{
		{Name: crashes.name, About: "three nodes keep the rules while one node at a time crashes", Check: crashes.check, Limit: stageLimit},
		{Name: manyFaults.name, About: "five nodes keep the rules under overlapping faults", Check: manyFaults.check, Limit: stageLimit},
		{Name: "unit-tests", About: "leasehold's own tests of the two packages pass", Check: checkUnitTests, Limit: stageLimit},
	},
}

// crashes shows every bug. With its seed, the clients reach the rarest cases, such as a stale write,
// before the first crash, while runs still hardly differ. An odd seed would make one node slow.
//
// One bug shows only if a node restores a waiter from a snapshot, and that waiter then gives up or
// retries. The crashes of the leader do not always cause this, so a follower also restarts near the end.
var crashes = scenario{
	name: "crashes", exactTimes: true,
	Seed: 12, Nodes: 3, Duration: 15 * time.Second,
	Schedule: faults.Schedule{
		kill(faults.Leader, 6*time.Second, time.Second),
		kill(faults.Leader, 10*time.Second, time.Second),
		kill(faults.Follower, 14*time.Second, 300*time.Millisecond),
	},
}

// manyFaults has partitions, pauses, failing disks and wrong clocks during its first 20 seconds.
var manyFaults = scenario{name: "many-faults", Seed: 4, Nodes: 5, Duration: 35 * time.Second}

func kill(node faults.Target, at, downtime time.Duration) faults.Step {
	return faults.Step{AtMillis: at.Milliseconds(), Node: node, Fault: faults.Fault{Kind: faults.Kill, DurationMillis: downtime.Milliseconds()}}
}

// prepare creates the working copy if necessary, and compiles the simulation with its sources.
func prepare(ctx context.Context, job *exercise.Job) error {
	if err := openCopy(job); err != nil {
		return err
	}
	if err := writeOverlay(job); err != nil {
		return err
	}
	job.Control = control
	return compileSimulation(ctx, job)
}

// control repeats the build and the stage with a copy of the repository's sources, which have no bug.
func control(ctx context.Context, job *exercise.Job, stage exercise.Stage) error {
	if err := copyAsEdited(job.Root, job.Dir); err != nil {
		return err
	}
	if err := writeOverlay(job); err != nil {
		return err
	}
	if err := compileSimulation(ctx, job); err != nil || stage.Check == nil {
		return err
	}
	return stage.Check(ctx, job)
}

func compileSimulation(ctx context.Context, job *exercise.Job) error {
	job.Notef("Compiling the simulation. The first time, this takes a few minutes.")
	if err := replay.AddToOverlay(ctx, job.Root, overlayFile(job)); err != nil && ctx.Err() == nil {
		job.Notef("Warning: %v.", err)
	}
	job.Command = []string{filepath.Join(job.Scratch, "sim.test")}
	return compileTests(ctx, job, "torture/sim", job.Command[0])
}

// compileTests compiles the repository's tests of a package with the student's sources. An edit of
// package lease recompiles most of leasehold, so the flags favor a fast build over a fast binary.
func compileTests(ctx context.Context, job *exercise.Job, pkg, binary string) error {
	return exercise.Compile(ctx, job, "test", "-c", "-trimpath", "-vet=off", "-gcflags=leasehold/...=-l -dwarf=false -c=1", "-ldflags=-s -w",
		"-overlay", overlayFile(job), "-o", binary, "./"+pkg)
}
