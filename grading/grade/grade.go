// Package grade computes the points of a student from a submission, for "leasehold grade". Start
// reading at [Grader.Grade].
package grade

import (
	"errors"
	"fmt"

	"leasehold/grading/exercise"
)

// Student holds the results of one student.
type Student struct {
	Name      string   `json:"student"`
	Passed    int      `json:"passed"`    // labs passed with protection
	Completed int      `json:"completed"` // labs passed with protection and with predictions
	Guessed   int      `json:"guessed"`   // predictions that were right
	Asked     int      `json:"asked"`     // predictions that were made
	Results   []Result `json:"results"`

	Exercises []Exercise `json:"exercises"` // one for each exercise of the course
	// Verified reports whether the exercises were checked again, rather than read from the
	// submitted results.
	Verified bool `json:"verified"`

	// Total is one point for each completed lab and each right prediction, plus the points of the
	// exercises that have a score.
	Total int `json:"total"`
	// Problems lists the parts of the submission that could not be graded.
	Problems []string `json:"problems,omitempty"`
	// Copies lists the files and directories that were ignored because they are copies of others.
	Copies []string `json:"-"`
}

func (s *Student) problem(err error) { s.Problems = append(s.Problems, err.Error()) }

// Grader grades submissions.
type Grader struct {
	Exercises []exercise.Exercise
	// ReadFile reads a result file.
	ReadFile func(name string) ([]byte, error)
	// Only is the name of the one exercise that counts. If it is empty, all labs and exercises count.
	Only string
	// Check checks the solution in a directory. If it is nil, the submitted results are trusted.
	Check func(student string, e exercise.Exercise, dir string) exercise.Result
}

// Counts reports whether the exercise with this name is graded.
func (g Grader) Counts(name string) bool { return g.Only == "" || g.Only == name }

// Grade grades the submission in dir. Whatever cannot be graded earns no points and is listed in
// [Student.Problems].
func (g Grader) Grade(dir string) Student {
	sub, err := openSubmission(dir, g.ReadFile)
	s := Student{Name: sub.student, Results: []Result{}, Verified: g.Check != nil}
	for _, e := range g.Exercises {
		s.Exercises = append(s.Exercises, notSubmitted(e))
	}
	if err != nil {
		s.problem(err)
		return s
	}
	if g.Only == "" {
		s.gradeLabs(sub)
	}
	g.readExercises(&s, sub)
	if g.Check != nil {
		g.checkExercises(&s, sub)
	}
	s.reportInconclusive()
	s.Total = s.Completed + s.Guessed
	empty := len(s.Results) == 0 && len(s.Problems) == 0
	for _, e := range s.Exercises {
		s.Total += max(int(e.Points), 0)
		empty = empty && !e.Submitted
	}
	if empty && g.Only != "" {
		s.problem(fmt.Errorf("the directory contains nothing of the exercise %s", g.Only))
	} else if empty {
		s.problem(errors.New("the directory contains no lab results and no exercise results; it must be the submission of one student, and files of the playground need --exercise 5"))
	}
	return s
}
