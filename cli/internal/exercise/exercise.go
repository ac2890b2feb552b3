// Package exercise checks a student's solution of one of the exercises in examples/exercises.
//
// An [Exercise] is a sequence of stages. [Exercise.Check] runs them in order and stops at the first
// [Failure], which tells the student what happened and which rule it broke. Each exercise has its
// stages in a package below this one.
package exercise

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"leasehold/internal/process"
)

// Exercise describes an exercise and how it is checked.
type Exercise struct {
	Number int
	// Name is the name of its directory in examples/exercises, such as "1-fenced-store".
	Name  string
	Title string
	// Rules are the numbered rules of its README. Rule N is Rules[N-1].
	Rules []string
	// Prepare runs once before the stages. It is usually [Build]. Its errors mean the same as
	// the errors of a stage.
	Prepare func(context.Context, *Job) error
	Stages  []Stage
}

// Stage is one step of a check.
type Stage struct {
	Name  string
	About string // what must hold
	// Check returns nil if the solution passes, a [*Failure] if it does not, and any other error if
	// the stage could not run. It must end soon after its context, and leave no process behind.
	Check func(context.Context, *Job) error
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
	// Notef prints a line for the student.
	Notef func(format string, args ...any)

	// Scratch is a temporary directory. [Exercise.Check] creates and removes it.
	Scratch string
	// Command starts the student's program. [Build] sets it.
	Command []string
}

// Failure explains why a solution does not pass.
type Failure struct {
	// Story lists the few events that led to the failure, in order.
	Story []string `json:"story,omitempty"`
	// Rule is the number of the rule that was broken, or 0 if no rule applies.
	Rule int `json:"rule,omitempty"`
	// Explanation says what was wrong and names the likely mistake.
	Explanation string `json:"explanation"`
	// Output is the end of the output of the student's program or of the compiler.
	Output []string `json:"output,omitempty"`
}

func (f *Failure) Error() string { return f.Explanation }

// Result is the outcome of a check. It is also the format of the result files in data/exercises.
type Result struct {
	Exercise string `json:"exercise"`
	Passed   int    `json:"stages_passed"`
	Stages   int    `json:"stages"`
	// FailedStage is empty if all stages passed, or if the work could not be prepared.
	FailedStage string   `json:"failed_stage,omitempty"`
	Failure     *Failure `json:"failure,omitempty"`
}

// TimeLimit bounds the stages of one check together. Compiling does not count, because the first
// build on a machine can take minutes; it has a limit of its own.
const (
	TimeLimit    = 115 * time.Second
	prepareLimit = 10 * time.Minute
)

// ErrOutOfTime is the failure of a check that has reached its time limit.
var ErrOutOfTime = &Failure{Explanation: "The check ran out of time. Either the program is very slow or waits forever, " +
	"or this machine is overloaded. Close other programs and run the check again."}

// Check prepares the job and runs the stages until one fails. It calls report after each stage. It
// returns an error only if the check could not finish, and the result then counts the stages that
// had passed.
func (e Exercise) Check(ctx context.Context, job Job, report func(s Stage, passed bool, took time.Duration)) (Result, error) {
	result := Result{Exercise: e.Name, Stages: len(e.Stages)}
	if !process.Supported {
		return result, errors.New("the exercises need a Unix system, such as Linux, macOS or WSL")
	}
	var err error
	if job.Scratch, err = os.MkdirTemp("", "leasehold-exercise-"); err != nil {
		return result, err
	}
	defer os.RemoveAll(job.Scratch)

	result.Failure, err = runUntil(ctx, time.Now().Add(prepareLimit), e.Prepare, &job)
	if err != nil || result.Failure != nil {
		return result, err
	}
	deadline := time.Now().Add(TimeLimit)
	for _, s := range e.Stages {
		begun := time.Now()
		if result.Failure, err = runUntil(ctx, deadline, s.Check, &job); err != nil {
			return result, fmt.Errorf("stage %s: %w", s.Name, err)
		}
		report(s, result.Failure == nil, time.Since(begun))
		if result.Failure != nil {
			result.FailedStage = s.Name
			break
		}
		result.Passed++
	}
	return result, nil
}

// runUntil runs a step and separates the student's mistakes from other errors. A step that is cut
// short may report anything, so its own error then does not count.
func runUntil(ctx context.Context, deadline time.Time, step func(context.Context, *Job) error, job *Job) (*Failure, error) {
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err := step(limited, job)
	switch failure, failed := errors.AsType[*Failure](err); {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case limited.Err() != nil:
		return ErrOutOfTime, nil
	case failed:
		return failure, nil
	}
	return nil, err
}
