// Package leaseclient checks exercise 2, in which a student writes a lease client.
//
// Levels 1 and 2 of the conformance suite and [conformance.Tables] decide whether a client is
// correct. This package divides their scenarios into stages, and turns the evidence of a failed
// scenario into a short story (story.go) and the name of the likely mistake (diagnose.go, renewals.go
// and tables.go).
package leaseclient

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"leasehold/client/conformance"
	"leasehold/grading/exercise"
)

// Exercise returns the exercise.
func Exercise() exercise.Exercise {
	e := exercise.Exercise{Number: 2, Name: "2-lease-client", Title: "A lease client", Rules: rules, Prepare: exercise.Build}
	for _, s := range stages {
		e.Stages = append(e.Stages, exercise.Stage{Name: s.name, About: s.about, Check: s.check})
	}
	return e
}

// The numbers of the rules in the README.
const (
	ruleAcquire = iota + 1
	ruleRedirect
	ruleRefusal
	ruleRelease
	ruleRenew
	ruleGone
	ruleClock
	ruleCountFromSend
	ruleReportLoss
	ruleFinal
	ruleFits
	ruleRetry
	ruleTimeout
	ruleRequestID
	ruleFirstAttempt
	ruleGiveUp
)

var rules = []string{
	"Acquire with the given name, holder and TTL, and return the token from the response.",
	"After a 307, send the same request to the URL in the Location header.",
	"Report a 400 as InvalidArgument and a 409 as NotAcquired, and do not retry them.",
	"To release a lease, first set its state to released, and then send its name, holder and token to the server. A release is not a loss, and the program may call release twice.",
	"Renew the lease in the background, every third of its TTL, without keeping the program from exiting.",
	"When a renewal gets a 410, the lease is lost immediately, and the reason is the detail of the response.",
	"Compute the state from a monotonic clock whenever it is read, without waiting for a request: uncertain from half of the TTL on, and lost from 95% on.",
	"Count the TTL from the moment before you sent the request, not from the response.",
	"Report a loss through the callback once, when it happens, even if a renewal is still in flight.",
	"A loss is final, even if a renewal succeeds later or the program calls release.",
	"Treat a 200 as a success only if its name, holder and token match the request.",
	"After a failed attempt, retry at the next node until the time runs out.",
	"Give each attempt a timeout that leaves time for further attempts.",
	"Choose a random request_id for each acquire, and keep it for all retries of that acquire.",
	"If an acquire needed retries, count the TTL from before its first attempt.",
	"When the time runs out, stop sending, and report OutcomeUnknown if any attempt may have taken effect, or Unavailable if no attempt can have taken effect.",
}

type stage struct {
	name, about string
	// scenarios begins with the most basic. Only the first failure is reported, so the diagnosis
	// of a scenario may assume that those before it have passed.
	scenarios []string
}

var stages = []stage{
	{"acquire", "a lease is acquired and released, and refusals are reported", []string{"close", "refusals", "redirected-calls"}},
	{"renew", "a lease is kept until it is released or revoked", []string{"hold", "exit", "revoke", "redirected-renewals", "renewal-times"}},
	{"safety", "the client never believes in a lease that may be gone", []string{
		"cut-off", "paused-client", "slow-acquire", "slow-renewal", "final-loss", "unconfirmed-release", "false-grant", "false-renewal",
		"repeated-pauses", "unfit-responses", "unconfirmed-renewals", "racing-release", "late-confirmation",
	}},
	{"failover", "a lease survives lost responses and the failure of a node", []string{
		"lost-renewal-response", "leader-killed", "leader-paused", "hanging-renewal",
		"lost-acquire-response", "restarted-client", "replayed-grant", "lost-release-response", "no-server", "give-up",
		"retried-calls", "retried-renewals", "refused-calls", "state-times", "uncertain-lease", "failed-acquires", "failed-releases",
		"busy-at-deadline", "busy-renewing", "busy-calling",
	}},
}

// onThreeNodes lists the scenarios in which real nodes redirect or fail. In the others, the network causes
// all faults, and three nodes for each would overload a small machine.
var onThreeNodes = []string{"close", "refusals", "hold", "leader-killed", "leader-paused", "no-server"}

// check runs the scenarios of the stage concurrently, and explains the first that fails.
func (s stage) check(ctx context.Context, job *exercise.Job) error {
	all := slices.Concat(conformance.Scenarios(), conformance.Tables())
	var scenarios []conformance.Scenario
	for _, name := range s.scenarios {
		scenario := all[slices.IndexFunc(all, func(s conformance.Scenario) bool { return s.Name == name })]
		scenario.OneNode = !slices.Contains(onThreeNodes, name)
		scenarios = append(scenarios, scenario)
	}
	config := conformance.Config{Program: job.Program, Driver: job.Command, Dir: job.Dir, Parallel: len(scenarios)}
	run := func(ctx context.Context, scenarios []conformance.Scenario, report func(conformance.Result)) error {
		return conformance.Run(ctx, config, scenarios, report)
	}
	failed, err := firstFailure(ctx, run, scenarios)
	if failed == nil {
		return err
	}
	c := newCase(*failed)
	f := &exercise.Failure{Story: c.story(), Explanation: c.observation(), Output: failed.Stderr}
	f.Rule, f.Hint = c.diagnose()
	f.Proven = f.Rule != 0 // a client that has crashed or has not started breaks no rule
	if job.Verbose {
		f.Story = failed.Timeline
	}
	return f
}

// runner is [conformance.Run] with its configuration.
type runner func(context.Context, []conformance.Scenario, func(conformance.Result)) error

var errDecided = errors.New("a scenario has failed")

// firstFailure returns the result of the first scenario in the list that fails, or nil. A failure
// that a stall could have caused counts only if the scenario also fails a second time, because the
// suite does not notice a stall that affects only the client. If no scenario fails but some scenario
// has no verdict, the error is [exercise.Inconclusive].
func firstFailure(ctx context.Context, run runner, scenarios []conformance.Scenario) (failed *conformance.Result, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var inconclusive error
	err = run(ctx, scenarios, func(r conformance.Result) {
		if r.Failure != "" && r.Violation.MayBeStall() {
			if err := run(ctx, []conformance.Scenario{r.Scenario}, func(second conformance.Result) { r = second }); err != nil {
				cancel(err)
				return
			}
		}
		if r.Failure != "" {
			failed = &r
			cancel(errDecided)
		} else if r.Inconclusive != "" {
			inconclusive = exercise.Inconclusive(r.Inconclusive)
		}
	})
	if failed != nil {
		return failed, nil
	}
	return nil, cmp.Or(err, inconclusive)
}
