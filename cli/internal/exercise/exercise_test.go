package exercise

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestCheck_StopsAtTheFirstStageThatDoesNotPass(t *testing.T) {
	mistake, broken := &Failure{Explanation: "a mistake"}, errors.New("no disk")
	pass := func(context.Context, *Job) error { return nil }
	for name, tt := range map[string]struct {
		second  func(context.Context, *Job) error
		failure *Failure
		err     error
	}{
		"mistake": {func(context.Context, *Job) error { return mistake }, mistake, nil},
		"error":   {func(context.Context, *Job) error { return broken }, nil, broken},
		// A stage that is cut short must not blame the student for what it then sees.
		"time limit": {func(ctx context.Context, _ *Job) error { <-ctx.Done(); return mistake }, ErrOutOfTime, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := Exercise{Prepare: pass, Stages: []Stage{{Check: pass}, {Check: tt.second}, {Check: pass}}}
			begun := time.Now()
			r, err := e.Check(t.Context(), Job{}, func(Stage, bool, time.Duration) {})
			if took := time.Since(begun); r.Passed != 1 || r.Failure != tt.failure || !errors.Is(err, tt.err) || took > 2*time.Minute {
				t.Errorf("%s: got %+v and %v after %v", name, r, err, took)
			}
		})
	}
}
