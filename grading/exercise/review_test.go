package exercise

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"leasehold/internal/process"
)

func TestReview_RepeatsAnInconclusiveStageAlone(t *testing.T) {
	if !process.Supported {
		t.Skip("the exercises need a Unix system")
	}
	var running atomic.Int32
	stage := func(name string, first, second error) Stage {
		repeated := false
		return Stage{Name: name, Check: func(context.Context, *Job) error {
			others := running.Add(1) - 1
			defer running.Add(-1)
			if !repeated {
				repeated = true
				return first
			}
			if others > 0 {
				t.Errorf("%s was repeated beside %d other stages", name, others)
			}
			return second
		}}
	}
	var reviews sync.WaitGroup
	for second, want := range map[error]Score{nil: 2, &Failure{}: 1, Inconclusive("busy"): NoScore} {
		reviews.Go(func() {
			r := Exercise{
				Prepare: func(context.Context, *Job) error { return nil },
				Answer:  func(_, stage string) (string, error) { return stage, nil },
				Stages:  []Stage{stage("a", &Failure{}, nil), stage("b", Inconclusive("busy"), second), stage("c", nil, nil)},
			}.Review(t.Context(), Job{})
			if r.Passed != want || r.Answers[0].Verdict != Failed || r.Answers[1].Verdict != verdictOf(second) || r.Answers[2].Text != "c" {
				t.Errorf("the repetition returned %v: got %+v, want the score %d", second, r, want)
			}
		})
	}
	reviews.Wait()
}
