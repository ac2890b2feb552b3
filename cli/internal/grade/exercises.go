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
	Points    int  `json:"points"`
}

// keepBest counts a result, unless the student has a better one in another language.
func (e *Exercise) keepBest(r exercise.Result) {
	if points := ExercisePoints * r.Passed / r.Stages; !e.Submitted || points > e.Points {
		*e = Exercise{Result: r, Submitted: true, Points: points}
	}
}

// readExercises counts the results that the student has submitted.
func (s *Student) readExercises(sub submission) {
	for _, file := range sub.jsonFiles(exerciseResultDirs) {
		var r exercise.Result
		err := sub.readJSON(file, &r)
		i := slices.IndexFunc(s.Exercises, func(e Exercise) bool { return e.Exercise == r.Exercise })
		if err == nil && (i < 0 || r.Stages != s.Exercises[i].Stages || r.Passed < 0 || r.Passed > r.Stages) {
			err = errors.New("not a result of one of these exercises")
		}
		if err != nil {
			s.problem(fmt.Errorf("%s: %w", file, err))
			continue
		}
		s.Exercises[i].keepBest(r)
	}
}

// checkExercises checks the submitted code, and ignores the submitted results.
func (g Grader) checkExercises(s *Student, sub submission) {
	for i, e := range g.Exercises {
		dirs := sub.solutions(e.Name)
		if len(dirs) > maxLanguages {
			s.problem(fmt.Errorf("%s: only the first %d of %d directories were checked", e.Name, maxLanguages, len(dirs)))
			dirs = dirs[:maxLanguages]
		}
		for _, dir := range dirs {
			r, err := g.Check(s.Name, e, sub.path(dir))
			if err != nil { // the stages that passed before the error still count
				s.problem(fmt.Errorf("%s: the check could not finish: %w", dir, err))
			}
			if s.Exercises[i].keepBest(r); r.Passed == r.Stages {
				break
			}
		}
	}
}
