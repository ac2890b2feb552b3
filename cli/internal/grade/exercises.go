package grade

import (
	"errors"
	"fmt"
	"slices"

	"leasehold/cli/internal/exercise"
)

// ExercisePoints is the number of points for passing all stages of an exercise.
const ExercisePoints = 25

// maxLanguages bounds the time that one submission can take.
const maxLanguages = 4

// Exercise is a student's best result in one exercise.
type Exercise struct {
	exercise.Result
	Submitted bool `json:"submitted"`
	// Points is [exercise.NoScore] if every check of the exercise was inconclusive.
	Points exercise.Score `json:"points"`

	doubts []string // the reasons of the inconclusive checks
}

func notSubmitted(e exercise.Exercise) Exercise {
	return Exercise{Result: exercise.Result{Exercise: e.Name, Stages: len(e.Stages)}}
}

// keepBest counts a result, unless the student has a better one in another language.
func (e *Exercise) keepBest(source string, r exercise.Result) {
	points := ExercisePoints * r.Passed / exercise.Score(r.Stages)
	if r.Verdict == exercise.NoVerdict {
		r.Passed, points = exercise.NoScore, exercise.NoScore
		e.doubts = append(e.doubts, fmt.Sprintf("%s: the check was inconclusive and must be repeated: %s", source, r.Reason))
	}
	if !e.Submitted || points > e.Points {
		e.Result, e.Submitted, e.Points = r, true, points
	}
}

// reportInconclusive lists the inconclusive checks whose repetition could raise the points.
func (s *Student) reportInconclusive() {
	for _, e := range s.Exercises {
		if e.Points < ExercisePoints {
			s.Problems = append(s.Problems, e.doubts...)
		}
	}
}

// readExercises counts the results that the student has submitted.
func (s *Student) readExercises(sub submission) {
	for _, file := range sub.jsonFiles(exerciseResultDirs) {
		if err := s.readExercise(sub, file); err != nil {
			s.problem(fmt.Errorf("%s: %w", file, err))
		}
	}
}

func (s *Student) readExercise(sub submission, file string) error {
	var r exercise.Result
	if err := sub.readJSON(file, &r); err != nil {
		return err
	}
	i := slices.IndexFunc(s.Exercises, func(e Exercise) bool { return e.Exercise == r.Exercise })
	if i < 0 {
		return errors.New("not the result of an exercise")
	}
	if stages := s.Exercises[i].Stages; r.Stages != stages || r.Passed < 0 || int(r.Passed) > stages {
		return fmt.Errorf("claims %d of %d stages, but the exercise has %d", r.Passed, r.Stages, stages)
	}
	s.Exercises[i].keepBest(file, r)
	return nil
}

// checkExercises checks the submitted code, and replaces the submitted results.
func (g Grader) checkExercises(s *Student, sub submission) {
	for i, e := range g.Exercises {
		claimed := s.Exercises[i].Points
		s.Exercises[i] = notSubmitted(e)
		dirs := sub.solutions(e.Name)
		if len(dirs) > maxLanguages {
			s.problem(fmt.Errorf("%s: only the first %d of %d directories were checked", e.Name, maxLanguages, len(dirs)))
			dirs = dirs[:maxLanguages]
		}
		for _, dir := range dirs {
			r := g.Check(s.Name, e, sub.path(dir))
			if r.Failure != nil && r.FailedStage == "" {
				// The cause may be a file that was damaged when it was handed in.
				s.problem(fmt.Errorf("%s: %w", dir, r.Failure))
			}
			if s.Exercises[i].keepBest(dir, r); r.Verdict == exercise.Passed {
				break
			}
		}
		if points := s.Exercises[i].Points; points < claimed && len(s.Exercises[i].doubts) == 0 {
			s.problem(fmt.Errorf("%s: the submitted result claims %d points, but the code earns %d", e.Name, claimed, points))
		}
	}
}
