package leaseserver

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"sync"
	"time"

	"leasehold/grading/exercise"
	"leasehold/internal/machine"
	"leasehold/internal/story"
)

const (
	// directedTimeout is the election timeout of the directed stages. No experiment leaves a node
	// without a leader for that long, so a node campaigns only when the check tells it to, and a
	// leader that is cut off does not notice.
	directedTimeout = 10 * time.Second
	// patience is how long the check waits for something that should take milliseconds.
	patience     = 15 * time.Second
	pollInterval = 50 * time.Millisecond
	maxAttempts  = 5
	// slack is the least time that an experiment leaves a correct solution to spare.
	slack = 2 * time.Second
)

// An experiment is a script that runs on a new cluster. The solution passes if the script returns.
type experiment func(*trial)

// trial is one run of an experiment.
//
// As with testing.T, the methods that report a problem end the experiment's goroutine, so only that
// goroutine may call them. Other goroutines use only send, stats, sleep and the network.
type trial struct {
	ctx     context.Context
	job     *exercise.Job
	timeout time.Duration // the nodes' election timeout
	attempt int           // 1 for the first trial of an experiment
	client  *http.Client
	tasks   *sync.WaitGroup // goroutines that end with ctx
	story   *story.Story
	period  machine.Period // since the start of the trial

	nodes   []*node
	network *network
	leader  *node  // the node that the check elected last
	term    uint64 // the term of that election

	highest     reply  // the grant with the highest token so far
	tokenAdvice string // the likely mistake if the next token is not higher
	spares      int    // number of leases that writeSpare has used

	err   error // the outcome
	retry bool  // whether err may be the machine's fault, so that another trial should decide
}

// directed returns a stage that runs experiments concurrently, because they mostly wait. It reports
// the first failure in the order of the arguments, so that the explanation of each experiment may
// assume that the earlier ones have passed.
func directed(experiments ...experiment) func(context.Context, *exercise.Job) error {
	return func(ctx context.Context, job *exercise.Job) error {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var outcomes []chan error
		for _, e := range experiments {
			outcome := make(chan error, 1)
			outcomes = append(outcomes, outcome)
			running.Go(func() { outcome <- e.run(ctx, job, directedTimeout) })
		}
		for _, outcome := range outcomes {
			if err := <-outcome; err != nil {
				return err
			}
		}
		return nil
	}
}

// run repeats the experiment until a trial has a clear outcome.
func (e experiment) run(ctx context.Context, job *exercise.Job, timeout time.Duration) error {
	for attempt := 1; ; attempt++ {
		t := e.runOnce(ctx, job, timeout, attempt)
		if !t.retry || attempt == maxAttempts || ctx.Err() != nil {
			return t.err
		}
		if job.Verbose {
			job.Notef("Repeating an experiment: %v", t.err)
		}
	}
}

func (e experiment) runOnce(ctx context.Context, job *exercise.Job, timeout time.Duration, attempt int) *trial {
	ctx, cancel := context.WithCancel(ctx)
	t := &trial{ctx: ctx, job: job, timeout: timeout, client: newClient(), story: story.New(), period: job.Machine.Begin()}
	t.attempt = attempt
	t.tasks = new(sync.WaitGroup)
	t.tokenAdvice = "Tokens must increase across all leases, and must not start again when a grant ends. " +
		"Look for a number in the log entry that already has this property."
	var script sync.WaitGroup
	script.Go(func() {
		t.startCluster()
		e(t)
		t.checkRunning()
	})
	script.Wait()
	// Many failures rest on a timeout, so none counts if the machine has stalled.
	if stall := t.period.Stalled(slack); stall != "" && t.err != nil {
		t.err, t.retry = exercise.Inconclusive(stall), true
	}
	cancel()
	t.stopCluster()
	t.tasks.Wait()
	t.client.CloseIdleConnections()
	return t
}

// sideBySide runs scripts concurrently on the trial's cluster, and reports the first problem in the
// order of the arguments. Each script has a copy of the trial and of its story, so the scripts share
// only the cluster. They must use different leases, and must not change the nodes or the network.
func (t *trial) sideBySide(scripts ...experiment) {
	copies := make([]trial, len(scripts))
	var running sync.WaitGroup
	for i, script := range scripts {
		copies[i] = *t
		copies[i].story = t.story.Clone()
		running.Go(func() { script(&copies[i]) })
	}
	running.Wait()
	for _, c := range copies {
		t.retry = c.retry
		t.must(c.err)
	}
}

// independently runs scripts side by side to save time. A slow solution cannot serve them all at the
// same time, so a repeated trial runs them one after another.
func (t *trial) independently(scripts ...experiment) {
	if t.attempt == 1 {
		t.sideBySide(scripts...)
		return
	}
	for _, script := range scripts {
		t.sideBySide(script)
	}
}

// stop ends the experiment with an outcome.
func (t *trial) stop(err error) {
	t.err = err
	runtime.Goexit()
}

func (t *trial) must(err error) {
	if err != nil {
		t.stop(err)
	}
}

// fail ends the experiment because the solution has broken a rule. See [exercise.Failure] for the
// two texts.
func (t *trial) fail(rule int, explanation, hint string) {
	t.checkRunning() // A crash explains more than its consequences do.
	for _, n := range t.nodes {
		if t.timeout == directedTimeout && t.stats(n).Term > t.term {
			t.inconclusive("an election took place that the check had not started")
		}
	}
	failure := &exercise.Failure{Story: t.story.Timeline(), Rule: rule, Explanation: explanation, Hint: hint}
	for _, n := range t.nodes {
		if t.job.Verbose && n.process != nil {
			for _, line := range n.process.Output(20) {
				failure.Output = append(failure.Output, n.name+": "+line)
			}
		}
	}
	t.stop(failure)
}

// inconclusive ends a trial in which the intended situation did not arise, usually because the
// machine stalled. Such a trial neither passes nor fails.
func (t *trial) inconclusive(why string) {
	t.retry = true
	t.stop(exercise.Inconclusive(why))
}

// excuse is called when the solution has avoided the situation that the experiment looks for. A
// solution may do that by design, but if the machine has stalled, the trial proves nothing.
func (t *trial) excuse() {
	if stall := t.period.Stalled(slack); stall != "" {
		t.inconclusive(stall)
	}
}

// notef adds a line to the story.
func (t *trial) notef(who any, format string, args ...any) {
	t.story.Notef(fmt.Sprint(who), format, args...)
}

// forget starts a new story, because the steps so far do not matter for the following ones.
func (t *trial) forget() {
	if !t.job.Verbose {
		t.story = story.New()
	}
}

// sleep waits for d, and reports whether the trial is still running.
func (t *trial) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-t.ctx.Done():
	}
	return t.ctx.Err() == nil
}

func (t *trial) sleepUntil(when time.Time) {
	t.sleep(time.Until(when))
	t.must(t.ctx.Err())
}

// within reports whether the condition becomes true within d. It counts polls instead of reading
// the clock, so that the time in which the machine stalls does not count.
func (t *trial) within(d time.Duration, condition func() bool) bool {
	for range d / pollInterval {
		if condition() {
			return true
		}
		t.checkRunning()
		t.sleepUntil(time.Now().Add(pollInterval))
	}
	return false
}

// idle waits without sending a request, and fails if a node exits meanwhile.
func (t *trial) idle(d time.Duration) {
	t.within(d, func() bool { return false })
}

// before reports whether the condition becomes true before the deadline. Unlike within, it reads the
// clock. It polls at least once after the deadline before it gives up.
func (t *trial) before(deadline time.Time, condition func() bool) bool {
	for {
		last := time.Now().After(deadline)
		if met := t.within(pollInterval, condition); met || last {
			return met
		}
	}
}

// await waits for a condition that depends on Raft and not on the student's code.
func (t *trial) await(what string, condition func() bool) {
	if !t.within(directedTimeout/2, condition) {
		t.inconclusive("timed out while waiting until " + what)
	}
}
