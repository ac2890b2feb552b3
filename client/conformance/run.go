package conformance

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"leasehold/internal/machine"
	"leasehold/internal/process"
)

// Config configures [Run].
type Config struct {
	// Program is the path of the leasehold binary that runs the nodes.
	Program string
	// Driver is the command line of the driver.
	Driver []string
	// Dir is the working directory of the driver. If it is empty, the driver inherits it.
	Dir string
	// Parallel is the number of scenarios that run at the same time.
	Parallel int
}

// Result is the outcome of one scenario.
type Result struct {
	Scenario Scenario
	// Failure explains which rule the client has broken.
	Failure string
	// Inconclusive says why the scenario could not be measured.
	Inconclusive string
	// Skipped says which optional feature the driver lacks. At most one of Failure, Inconclusive and
	// Skipped is set, and the client has passed if all are empty.
	Skipped string
	// Violation and Evidence describe the failure for a caller that explains it in its own words.
	Violation Violation
	Evidence  Evidence
	// Timeline lists the commands, replies, HTTP requests and faults in order.
	Timeline []string
	// Stderr is the end of what the drivers wrote to standard error.
	Stderr []string
	Took   time.Duration

	err error // set if the suite could not run the scenario
}

// Run runs the scenarios and passes their results to report, in the order of the scenarios. It
// returns an error only if it could not run a scenario. All its processes have ended by then.
func Run(ctx context.Context, config Config, scenarios []Scenario, report func(Result)) error {
	if !process.Supported {
		return errors.New("the conformance suite pauses processes, which needs a Unix system such as Linux, macOS or WSL")
	}
	if _, err := exec.LookPath(config.Driver[0]); err != nil {
		return fmt.Errorf("start the driver: %w", err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	meter := machine.Watch("")
	defer meter.Stop()

	// One goroutine starts the trials in order. Each result has a channel that receives one value.
	results := make([]chan Result, len(scenarios))
	for i := range results {
		results[i] = make(chan Result, 1)
	}
	go func() {
		slots := make(chan struct{}, config.Parallel)
		for i, s := range scenarios {
			slots <- struct{}{}
			go func() {
				defer func() { <-slots }()
				var r Result
				if ctx.Err() == nil {
					r = untilConclusive(ctx, func(attempt int) Result { return runTrial(ctx, config, s, attempt, meter.Begin()) })
				}
				if r.err != nil {
					cancel(fmt.Errorf("scenario %s: %w", s.Name, r.err))
				}
				results[i] <- r
			}()
		}
	}()
	for _, result := range results {
		if r := <-result; ctx.Err() == nil {
			report(r)
		}
	}
	return context.Cause(ctx)
}

// maxAttempts limits how often an inconclusive scenario is run.
const maxAttempts = 3

// untilConclusive repeats a trial until it has a verdict. The attempts count from 0.
func untilConclusive(ctx context.Context, trial func(attempt int) Result) (r Result) {
	for attempt := range maxAttempts {
		if r = trial(attempt); r.Inconclusive == "" || ctx.Err() != nil {
			break
		}
	}
	return r
}

// settle decides whether the result of a trial counts. stall describes the delays of the machine
// during the trial, and missed describes a moment that the trial has missed. Both may be empty.
func (r Result) settle(stall, missed string) Result {
	switch failed := r.Failure != ""; {
	case stall != "" && (r.err != nil || failed && r.Violation.MayBeStall()):
		r.Failure, r.Violation, r.err, r.Inconclusive = "", "", nil, stall
	case !failed:
		r.Inconclusive = missed
	}
	return r
}
