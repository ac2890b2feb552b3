package exercise

import (
	"errors"
	"strconv"
)

// Result is the outcome of a check. It is also the format of the result files in data/exercises.
type Result struct {
	Exercise string `json:"exercise"`
	// Verdict may be missing from a stored result. Such a result is never inconclusive.
	Verdict Verdict `json:"verdict,omitempty"`
	// Reason says why the check was inconclusive.
	Reason string `json:"reason,omitempty"`
	Passed Score  `json:"stages_passed"`
	Stages int    `json:"stages"`
	// FailedStage is empty if no stage failed, or if the work could not be prepared.
	FailedStage string   `json:"failed_stage,omitempty"`
	Failure     *Failure `json:"failure,omitempty"`
	// Answers has one item for each stage. Only [Exercise.Review] sets it.
	Answers []Answer `json:"answers,omitempty"`
	// Copies lists the source files that the check has ignored, relative to the solution's directory.
	Copies []string `json:"-"`
}

// Verdict is the outcome of a stage or of a whole check. The labs use the same words.
type Verdict string

// The verdicts.
const (
	Passed    Verdict = "passed"
	Failed    Verdict = "failed"
	NoVerdict Verdict = "inconclusive"
)

func verdictOf(err error) Verdict {
	if err == nil {
		return Passed
	}
	if _, failed := errors.AsType[*Failure](err); failed {
		return Failed
	}
	return NoVerdict
}

// Score is a number of stages or of points.
type Score int

// NoScore is the score of an inconclusive check.
const NoScore Score = -1

// MarshalJSON encodes [NoScore] as null.
func (s Score) MarshalJSON() ([]byte, error) {
	if s == NoScore {
		return []byte("null"), nil
	}
	return strconv.AppendInt(nil, int64(s), 10), nil
}
