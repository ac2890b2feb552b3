// Package exercise checks a student's solution of one of the exercises in examples/exercises.
//
// An [Exercise] is a sequence of stages. [Exercise.Check] runs them in order and stops at the first
// [Failure], which tells the student what happened and which rule it broke. A stage that could not
// measure is [Inconclusive], and the check then gives no score. Neither does a failure that a [Control]
// shows to be the machine's. Each exercise has its stages in a package below this one.
package exercise

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"leasehold/internal/machine"
	"leasehold/internal/process"
)

// Exercise describes an exercise and how it is checked.
type Exercise struct {
	Number int
	// Name is the name of its directory in examples/exercises, such as "1-fenced-store".
	Name  string
	Title string
	// Language names the subdirectory with the solution, unless the student chooses another. If it
	// is empty, the subdirectory is "go".
	Language string
	// Independent makes the check continue after a stage has failed.
	Independent bool
	// Rules are the numbered rules of its README. Rule N is Rules[N-1].
	Rules []string
	// Prepare runs once before the stages. It is usually [Build]. Its errors mean the same as
	// the errors of a stage.
	Prepare func(context.Context, *Job) error
	Stages  []Stage
	// Answer returns the written answer to a stage's question, and any problem with the stage's file. The
	// error wraps [fs.ErrNotExist] if dir has no such file. Only an exercise whose solutions are text that
	// is never executed has this function, and can be checked with [Exercise.Review].
	Answer func(dir, stage string) (string, error)
}

// Stage is one step of a check.
type Stage struct {
	Name  string
	About string // what must hold
	// Check returns nil if the solution passes, a [*Failure] if it does not, [Inconclusive] if it could
	// not measure, and any other error if the stage could not run. It must end soon after its
	// context, and leave no process behind.
	Check func(context.Context, *Job) error
	// Limit is the time limit of the stage. If it is 0, the limit is three minutes.
	Limit time.Duration
}

// Job is one check of one solution. All its paths are absolute.
type Job struct {
	// Root is the root of the leasehold repository.
	Root string
	// Dir contains the student's work.
	Dir string
	// IsDefault reports whether Dir is the exercise's own directory rather than one that the user
	// has named, such as a submission. A check may write only to the former.
	IsDefault bool
	// Program is the leasehold binary.
	Program string
	// Seed drives the random choices of the check. SeedGiven reports whether the user has set it.
	Seed      uint64
	SeedGiven bool
	// Verbose asks for the whole story of a failure instead of the shortest.
	Verbose bool
	// Hint asks for the hint of a failure.
	Hint bool
	// Notef prints a line for the student.
	Notef func(format string, args ...any)

	// Scratch is a temporary directory. [Exercise.Check] creates and removes it.
	Scratch string
	// Machine measures the delays of this computer. [Exercise.Check] starts and stops it.
	Machine *machine.Meter
	// Command starts the student's program. [Build] sets it.
	Command []string
	// Control tests the machine after a failure. [Exercise.Prepare] sets it before it builds or starts anything.
	Control Control

	copies []string // see NoteCopies
}

// Failure explains why a solution does not pass.
type Failure struct {
	// Story lists the few events that led to the failure, in order.
	Story []string `json:"story,omitempty"`
	// Rule is the number of the rule that was broken, or 0 if no rule applies.
	Rule int `json:"rule,omitempty"`
	// Explanation says what the check has observed. It must not give away the solution.
	Explanation string `json:"explanation"`
	// Hint names the likely mistake and its remedy. [Exercise.Check] removes it unless [Job.Hint] is set.
	Hint string `json:"hint,omitempty"`
	// HintWithheld reports whether [Exercise.Check] has removed a hint.
	HintWithheld bool `json:"-"`
	// Output is the end of the output of the student's program or of the compiler.
	Output []string `json:"output,omitempty"`
	// Proven reports whether the failure is the solution's on any machine, so that it needs no [Control].
	Proven bool `json:"-"`
}

func (f *Failure) Error() string { return f.Explanation }

// Inconclusive is the error of a stage that could not measure what it checks. Its text says why.
type Inconclusive string

func (i Inconclusive) Error() string { return string(i) }

// Compiling has a limit of its own, because the first build on a machine can take minutes.
const stageLimit, prepareLimit = 3 * time.Minute, 10 * time.Minute

// Check prepares the job and runs the stages until one does not pass, or until one is inconclusive
// if they are independent. It calls report after each stage. If the check could not run, it returns the error, together with an inconclusive result.
func (e Exercise) Check(ctx context.Context, job Job, report func(s Stage, v Verdict, took time.Duration)) (Result, error) {
	result := Result{Exercise: e.Name, Stages: len(e.Stages)}
	stage, err := e.runStages(ctx, &job, func(s Stage, v Verdict, took time.Duration) {
		if report(s, v, took); v == Passed {
			result.Passed++
		}
	})
	result.Copies = job.copies
	switch result.Verdict = verdictOf(err); result.Verdict {
	case Passed:
	case Failed:
		result.FailedStage = stage
		if result.Failure, _ = errors.AsType[*Failure](err); !job.Hint {
			result.Failure.HintWithheld = result.Failure.Hint != ""
			result.Failure.Hint = ""
		}
	case NoVerdict:
		if stage != "" {
			err = fmt.Errorf("stage %s: %w", stage, err)
		}
		result.Passed, result.Reason = NoScore, err.Error()
		if _, ok := errors.AsType[Inconclusive](err); !ok {
			return result, err
		}
	}
	return result, nil
}

// runStages returns the error that decides the verdict, and the name of its stage.
func (e Exercise) runStages(ctx context.Context, job *Job, report func(Stage, Verdict, time.Duration)) (stage string, err error) {
	if !process.Supported {
		return "", errors.New("the exercises need a Unix system, such as Linux, macOS or WSL")
	}
	temporary, err := filepath.Abs(os.TempDir())
	if err != nil {
		return "", err
	}
	if job.Scratch, err = os.MkdirTemp(temporary, "leasehold-exercise-"); err != nil {
		return "", err
	}
	defer os.RemoveAll(job.Scratch)
	job.Machine = machine.Watch(job.Scratch)
	defer job.Machine.Stop()

	if err := runWithin(ctx, prepareLimit, e.Prepare, job); err == errOutOfTime {
		return "", Inconclusive(fmt.Sprintf("the solution was not compiled within %v", prepareLimit))
	} else if err != nil {
		return "", confirm(ctx, job, Stage{}, err)
	}
	var firstFailure error
	for _, s := range e.Stages {
		limit, begun, period := cmp.Or(s.Limit, stageLimit), time.Now(), job.Machine.Begin()
		err := runWithin(ctx, limit, s.Check, job)
		if err == errOutOfTime {
			err = outOfTime(limit, period.Busy(limit))
		}
		took := time.Since(begun)
		err = confirm(ctx, job, s, err)
		if ctx.Err() == nil {
			report(s, verdictOf(err), took)
		}
		switch verdict := verdictOf(err); {
		case verdict == Passed:
		case verdict == NoVerdict || !e.Independent:
			return s.Name, err
		case firstFailure == nil:
			stage, firstFailure = s.Name, err
		}
	}
	return stage, firstFailure
}

var errOutOfTime = errors.New("out of time")

// runWithin runs a step with a time limit. A step that is cut short may report anything, so its own
// error then does not count.
func runWithin(ctx context.Context, limit time.Duration, step func(context.Context, *Job) error, job *Job) error {
	limited, cancel := context.WithTimeoutCause(ctx, limit, errOutOfTime)
	defer cancel()
	err := step(limited, job)
	return cmp.Or(context.Cause(limited), err)
}

// outOfTime blames the solution for a stage that has reached its limit, unless the machine had delays.
func outOfTime(limit time.Duration, delays string) error {
	if delays != "" {
		return Inconclusive(fmt.Sprintf("the time limit of %v has passed, but %s", limit, delays))
	}
	return &Failure{Explanation: fmt.Sprintf("The stage did not finish within %v, although this machine was responsive. "+
		"Your program is very slow, or waits forever.", limit)}
}
