package grade

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"leasehold/grading/exercise"
)

// ExercisePoints is the number of points for passing all stages of an exercise.
const ExercisePoints = 25

// maxLanguages bounds the time that one submission can take.
const maxLanguages = 4

// Exercise is a student's best result in one exercise.
type Exercise struct {
	exercise.Result
	Submitted bool `json:"submitted"`
	// Points is [exercise.NoScore] if every check of the exercise was inconclusive. If the code has been
	// checked again, one such check suffices, unless another check has earned points.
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
func (g Grader) readExercises(s *Student, sub submission) {
	for _, file := range sub.jsonFiles(s, exerciseResultDirs) {
		if err := g.readExercise(s, sub, file); err != nil {
			s.problem(fmt.Errorf("%s: %w", file, err))
		}
	}
}

func (g Grader) readExercise(s *Student, sub submission, file string) error {
	var r exercise.Result
	if err := sub.readJSON(file, &r); err != nil {
		return err
	}
	i := slices.IndexFunc(s.Exercises, func(e Exercise) bool { return e.Exercise == r.Exercise })
	if i < 0 {
		return errors.New("not the result of an exercise")
	}
	if !g.Counts(r.Exercise) {
		return nil
	}
	r.Answers = nil // only a check may report verdicts beside answers
	if stages := s.Exercises[i].Stages; r.Stages != stages || r.Passed < 0 || int(r.Passed) > stages {
		return fmt.Errorf("claims %d of %d stages, but the exercise has %d", r.Passed, r.Stages, stages)
	}
	s.Exercises[i].keepBest(file, r)
	return nil
}

// checkExercises checks the submitted code, and replaces the submitted results.
func (g Grader) checkExercises(s *Student, sub submission) {
	for i, e := range g.Exercises {
		if !g.Counts(e.Name) {
			continue
		}
		claimed := s.Exercises[i].Points
		s.Exercises[i] = notSubmitted(e)
		dirs := sub.solutions(s, e.Name)
		if hasAnswerFiles(e, sub.dir) { // as the playground saves them
			dirs = slices.Insert(dirs, 0, ".")
		}
		if len(dirs) > maxLanguages {
			s.problem(fmt.Errorf("%s: only the first %d of %d directories were checked", e.Name, maxLanguages, len(dirs)))
			dirs = dirs[:maxLanguages]
		}
		var inconclusive *exercise.Result
		for _, dir := range dirs {
			if err := sub.checkLinks(dir); err != nil && e.Answer != nil { // code can read any file anyway
				s.problem(fmt.Errorf("%s was not checked: %w", dir, err))
				continue
			}
			r := g.Check(s.Name, e, sub.path(dir))
			if r.Verdict == exercise.NoVerdict {
				inconclusive = &r
			}
			for _, name := range r.Copies {
				s.Copies = append(s.Copies, filepath.Join(dir, name))
			}
			if r.Failure != nil && r.FailedStage == "" {
				// The cause may be a file that was damaged when it was handed in.
				s.problem(fmt.Errorf("%s: %w", dir, r.Failure))
			}
			if s.Exercises[i].keepBest(dir, r); r.Verdict == exercise.Passed {
				break
			}
		}
		// A submission includes the skeleton in each language, whose 0 points say nothing about the student's work.
		if inconclusive != nil && s.Exercises[i].Points == 0 {
			s.Exercises[i].Result, s.Exercises[i].Points = *inconclusive, exercise.NoScore
		}
		if points := s.Exercises[i].Points; points < claimed && len(s.Exercises[i].doubts) == 0 {
			s.problem(fmt.Errorf("%s: the submitted result claims %d points, but the code earns %d", e.Name, claimed, points))
		}
		// Every submission includes the empty puzzles, even in a course that does not assign them.
		if answers := s.Exercises[i].Answers; g.Only != "" || slices.ContainsFunc(answers, showsWork) {
			s.reportAnswers(answers)
		}
	}
}

func hasAnswerFiles(e exercise.Exercise, dir string) bool {
	return e.Answer != nil && slices.ContainsFunc(e.Stages, func(stage exercise.Stage) bool {
		_, err := e.Answer(dir, stage.Name)
		return !errors.Is(err, fs.ErrNotExist)
	})
}

func (s *Student) reportAnswers(answers []exercise.Answer) {
	for _, a := range answers {
		if a.Problem != "" || a.Text == "" {
			s.problem(fmt.Errorf("%s: %s", a.Stage, cmp.Or(a.Problem, "the answer is missing")))
		}
	}
}

func showsWork(a exercise.Answer) bool {
	return a.Verdict == exercise.Passed || a.Text != "" || a.Problem != ""
}
