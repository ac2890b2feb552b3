package exercise

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

type step = func(context.Context, *Job) error

func returns(err error) step { return func(context.Context, *Job) error { return err } }

// check runs the steps as the stages a, b and c, each with a limit of one second.
func check(t *testing.T, job Job, steps ...step) (result string, err error) {
	synctest.Test(t, func(t *testing.T) {
		e := Exercise{Name: "e", Prepare: returns(nil)}
		for i, s := range steps {
			e.Stages = append(e.Stages, Stage{Name: "abc"[i : i+1], Check: s, Limit: time.Second})
		}
		var r Result
		r, err = e.Check(t.Context(), job, func(Stage, Verdict, time.Duration) {})
		text, _ := json.Marshal(r)
		result = string(text)
	})
	return result, err
}

func TestCheck_StopsAtTheFirstStageThatDoesNotPass(t *testing.T) {
	mistake, broken := &Failure{Explanation: "a mistake"}, errors.New("no disk")
	for name, tt := range map[string]struct {
		second step
		want   string
		err    error
	}{
		"mistake":      {returns(mistake), `"verdict":"failed","stages_passed":1,"stages":3,"failed_stage":"b","failure":{"explanation":"a mistake"}}`, nil},
		"inconclusive": {returns(Inconclusive("too late")), `"verdict":"inconclusive","reason":"stage b: too late","stages_passed":null,"stages":3}`, nil},
		"error":        {returns(broken), `"verdict":"inconclusive","reason":"stage b: no disk","stages_passed":null,"stages":3}`, broken},
		// In a synctest bubble the machine never stalls, so a timeout counts as a failure. The
		// error that the stage returns after its timeout is ignored.
		"hang": {func(ctx context.Context, _ *Job) error { <-ctx.Done(); return mistake }, `"failed_stage":"b","failure":{"explanation":"The stage did not finish within 1s`, nil},
	} {
		if got, err := check(t, Job{}, returns(nil), tt.second, returns(nil)); !strings.Contains(got, tt.want) || !errors.Is(err, tt.err) {
			t.Errorf("%s: got %s and the error %v, want %s and %v", name, got, err, tt.want, tt.err)
		}
	}
}

func TestCheck_CountsIndependentStagesAfterAFailure(t *testing.T) {
	for want, last := range map[string]error{
		`"verdict":"failed","stages_passed":1,"stages":3,"failed_stage":"a","failure":{"explanation":"first"}`: &Failure{Explanation: "second"},
		`"verdict":"inconclusive","reason":"stage c: too late"`:                                                Inconclusive("too late"),
	} {
		e := Exercise{Independent: true, Prepare: returns(nil), Stages: []Stage{
			{Name: "a", Check: returns(&Failure{Explanation: "first"})},
			{Name: "b", Check: returns(nil)},
			{Name: "c", Check: returns(last)},
		}}
		result, err := e.Check(t.Context(), Job{}, func(Stage, Verdict, time.Duration) {})
		if got, _ := json.Marshal(result); !strings.Contains(string(got), want) || err != nil {
			t.Errorf("got %s and the error %v, want %s", got, err, want)
		}
	}
}

func TestCheck_GivesEachStageItsOwnTime(t *testing.T) {
	slow := func(context.Context, *Job) error { time.Sleep(900 * time.Millisecond); return nil }
	if got, err := check(t, Job{}, slow, slow, slow); !strings.Contains(got, `"verdict":"passed","stages_passed":3`) || err != nil {
		t.Errorf("got %s and the error %v, want three passed stages", got, err)
	}
}

func TestCheck_GivesTheHintOnlyOnRequest(t *testing.T) {
	for _, hint := range []bool{false, true} {
		if got, _ := check(t, Job{Hint: hint}, returns(&Failure{Hint: "the remedy"})); strings.Contains(got, "the remedy") != hint {
			t.Errorf("with Hint set to %v: got %s", hint, got)
		}
	}
}

func TestOutOfTime_IsInconclusiveOnABusyMachine(t *testing.T) {
	if err := outOfTime(time.Minute, "the disk was slow"); verdictOf(err) != NoVerdict || !strings.Contains(err.Error(), "the disk was slow") {
		t.Errorf("got %#v, want an inconclusive result that names the stall", err)
	}
}
