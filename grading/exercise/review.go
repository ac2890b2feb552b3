package exercise

import (
	"context"
	"runtime"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"
)

// Answer is a student's written answer, with the verdict of its stage.
type Answer struct {
	Stage   string  `json:"stage"`
	Verdict Verdict `json:"verdict"`
	// Reason says why the stage has not passed.
	Reason string `json:"reason,omitempty"`
	// Text is empty if the answer is missing. It has no control characters other than newlines.
	Text string `json:"answer"`
	// Problem says what is wrong with the stage's file.
	Problem string `json:"problem,omitempty"`
}

// The stages of all reviews share the machine. A stage is waiting for a slot, running beside other stages
// (with a slot and a read lock), or running alone (with a slot and the write lock). The stages mostly wait,
// but can still delay each other. A delayed stage is inconclusive instead of failed, and runs again alone.
//
// A stage holds no lock while it waits for a slot or for the write lock, so nothing deadlocks. Each stage has
// its own directory and ports, and writes only its own result.
var (
	slots     = make(chan struct{}, min(3*runtime.GOMAXPROCS(0), 15))
	machineMu sync.RWMutex
)

// Review is like [Exercise.Check], but runs the stages concurrently and adds the written answers. It needs
// [Exercise.Answer], and is safe for concurrent use.
func (e Exercise) Review(ctx context.Context, job Job) Result {
	results := make([]Result, len(e.Stages))
	var all sync.WaitGroup
	for i := range e.Stages {
		one := e
		one.Stages = e.Stages[i : i+1]
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			if results[i] = one.checkWith(ctx, job, machineMu.RLocker()); results[i].Verdict == NoVerdict {
				results[i] = one.checkWith(ctx, job, &machineMu)
			}
		})
	}
	all.Wait()

	total := Result{Exercise: e.Name, Stages: len(e.Stages), Verdict: Passed}
	for i, r := range results {
		total.Answers = append(total.Answers, e.answer(job.Dir, e.Stages[i].Name, r))
		switch {
		case total.Verdict == NoVerdict:
		case r.Verdict == NoVerdict:
			total.Verdict, total.Reason, total.Passed = NoVerdict, r.Reason, NoScore
		case r.Verdict == Passed:
			total.Passed++
		case total.Verdict == Passed:
			total.Verdict, total.FailedStage, total.Failure = Failed, r.FailedStage, r.Failure
		}
	}
	return total
}

func (e Exercise) checkWith(ctx context.Context, job Job, lock sync.Locker) Result {
	lock.Lock()
	defer lock.Unlock()
	r, _ := e.Check(ctx, job, func(Stage, Verdict, time.Duration) {}) // the result has the error as its reason
	return r
}

func (e Exercise) answer(dir, stage string, r Result) Answer {
	a := Answer{Stage: stage, Verdict: r.Verdict, Reason: r.Reason}
	if r.Failure != nil {
		a.Reason = r.Failure.Explanation
	}
	text, err := e.Answer(dir, stage)
	if err != nil {
		a.Problem = err.Error()
	}
	if !utf8.ValidString(text) {
		a.Problem = strings.TrimSuffix("the answer is not encoded in UTF-8, so read it in the student's file; "+a.Problem, "; ")
	}
	a.Text = strings.TrimSpace(strings.Map(func(r rune) rune {
		if r != '\n' && !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text))
	return a
}
