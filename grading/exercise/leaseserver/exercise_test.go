package leaseserver

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/grading/exercise"
	"leasehold/internal/process"
	"leasehold/torture/history"
)

// The tests in examples/exercises/solutions run the check on correct and wrong solutions.

func TestMinimalExamplePassesAllStages(t *testing.T) {
	if testing.Short() || !process.Supported {
		t.Skip("runs real clusters for half a minute")
	}
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	root, err := exercise.FindRoot(here)
	if err != nil {
		t.Fatal(err)
	}
	e := Exercise
	e.Prepare = func(ctx context.Context, job *exercise.Job) error { // exercise.Build would reject the example's imports.
		job.Command = []string{filepath.Join(job.Scratch, "minimal")}
		return exercise.Compile(ctx, job, "-C", "examples", "build", "-trimpath", "-buildvcs=false", "-o", job.Command[0], "./minimal")
	}
	job := exercise.Job{Root: root, Dir: root, Seed: 1, Hint: true, Notef: t.Logf}
	result, err := e.Check(t.Context(), job, func(s exercise.Stage, _ exercise.Verdict, took time.Duration) { t.Log(s.Name, took) })
	if err != nil {
		t.Fatal(err)
	}
	if result.Verdict == exercise.NoVerdict {
		t.Fatalf("inconclusive: %s", result.Reason)
	}
	if f := result.Failure; f != nil {
		t.Fatalf("stage %q: %s\n%s", result.FailedStage, f.Explanation+" "+f.Hint, strings.Join(slices.Concat(f.Story, f.Output), "\n"))
	}
}

func TestJudgeTellsTheStoryOfAViolation(t *testing.T) {
	const ms = time.Millisecond
	granted := func(at time.Duration, holder string, token uint64) history.Operation {
		return history.Operation{
			Client: holder, Kind: history.Acquire, Name: "jobs", Holder: holder, RequestID: holder, TTL: 500 * ms,
			Call: at, Return: at + 10*ms, Outcome: history.OK, Answer: history.Answer{Node: "n2", Holder: holder, Token: token},
		}
	}
	staleRead := history.Operation{
		Client: "reader", Kind: history.Get, Name: "jobs", Call: 6200 * ms, Return: 6210 * ms, Outcome: history.OK,
		Answer: history.Answer{Node: "n1", State: "held", Holder: "alice", Token: 5},
	}
	wrongCode := history.Operation{
		Client: "alice", Kind: history.Renew, Name: "jobs", Holder: "alice", Token: 5, Call: 6200 * ms, Return: 6210 * ms,
		Outcome: history.Refused, Code: "not_holder", Answer: history.Answer{Node: "n2"},
	}
	alice := granted(5000*ms, "alice", 5)
	faults := []event{{time.Second, "n3", "is killed"}, {5050 * ms, "n1", "is paused"}, {time.Minute, "n3", "is killed"}}
	for name, test := range map[string]struct {
		operations []history.Operation
		rule       int // 0 if the history is correct
		line       string
	}{
		"correct":      {[]history.Operation{alice, granted(6000*ms, "bob", 9)}, 0, ""},
		"lower token":  {[]history.Operation{alice, granted(6000*ms, "bob", 2)}, ruleTokens, "granted with token 2"},
		"early expiry": {[]history.Operation{alice, granted(5100*ms, "bob", 9)}, ruleNeverEarly, "granted with token 9"},
		"wrong code":   {[]history.Operation{alice, granted(6000*ms, "bob", 9), wrongCode}, ruleCurrentToken, "not_holder"},
		"stale read":   {[]history.Operation{alice, granted(6000*ms, "bob", 9), staleRead}, ruleReads, `get "jobs" at n1 → at 6.21s: held by alice`},
	} {
		t.Run(name, func(t *testing.T) {
			recorder := history.NewRecorder(nil)
			for _, o := range test.operations {
				recorder.Add(o)
			}
			err := judge(recorder.History(), faults)
			failure, failed := errors.AsType[*exercise.Failure](err)
			if test.rule == 0 && err == nil {
				return
			}
			if !failed || failure.Rule != test.rule {
				t.Fatalf("got %#v, want a failure of rule %d", err, test.rule)
			}
			story := strings.Join(failure.Story, "\n")
			if !strings.Contains(story, test.line) || !strings.Contains(story, "is paused") || strings.Contains(story, "is killed") {
				t.Errorf("the story must contain %q and only the fault that is close to it:\n%s", test.line, story)
			}
		})
	}
}
