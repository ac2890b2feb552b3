package cli

import (
	"context"
	"encoding/csv"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/cli/internal/exercise"
	"leasehold/cli/internal/grade"
	"leasehold/internal/plain"
)

type gradeFlags struct{ run, csv, json bool }

func (p *program) gradeCommand() *urfave.Command {
	f := new(gradeFlags)
	return &urfave.Command{
		Name:      "grade",
		Usage:     "grade the labs and exercises of a class",
		UsageText: "leasehold grade [--run] [--csv | --json] DIR…",
		Description: `Each DIR is the submission of one student, and is named after the student. A submission is
the extracted archive of "make submission", a copy of the student's repository, or a copy of
data/labs. docs/labs/instructors.md explains the points.

Students can edit their result files. With --run, the command ignores the submitted results of the
exercises and checks the submitted code instead. That runs the students' code with your
permissions, so use a container or a virtual machine. Predictions cannot be verified.

A missing or malformed submission does not stop the others, and neither does an inconclusive check,
which gives no score. The command reports these problems and exits with code 1 after it has printed
all grades. A second result file of the same run of a lab is reported and not counted.`,
		Flags: []urfave.Flag{
			&urfave.BoolFlag{Name: "run", Destination: &f.run, Usage: "check the exercises by running the students' code, which is not sandboxed"},
			&urfave.BoolFlag{Name: "csv", Destination: &f.csv, Usage: "print the points as CSV, one row per student"},
			&urfave.BoolFlag{Name: "json", Destination: &f.json, Usage: "print one JSON object with all details"},
		},
		Action: func(c *urfave.Context) error { return p.grade(c, f) },
	}
}

func (p *program) grade(c *urfave.Context, f *gradeFlags) error {
	switch {
	case !c.Args().Present():
		return usagef(c, "the DIR with a student's results is missing; the labs write their results to data/labs")
	case f.csv && f.json:
		return usagef(c, "--csv and --json cannot be combined")
	}
	grader := grade.Grader{
		Exercises: exercises(),
		ReadFile:  func(name string) ([]byte, error) { return readFile(c.Context, name, maxResult) },
	}
	if f.run {
		job, err := newJob()
		if err != nil {
			return err
		}
		plain.Fprintf(p.stderr, "warning: --run executes the students' code with your permissions, without a sandbox\n")
		grader.Check = func(student string, e exercise.Exercise, dir string) exercise.Result {
			job.Dir = dir
			return p.checkSubmitted(c.Context, student, e, job)
		}
	}
	var class []grade.Student
	for _, dir := range c.Args().Slice() {
		class = append(class, grader.Grade(dir))
		if err := context.Cause(c.Context); err != nil {
			return err
		}
	}

	var err error
	switch {
	case f.json:
		err = p.printJSON(struct {
			Students []grade.Student `json:"students"`
		}{class})
	case f.csv:
		err = p.printGradesAsCSV(class)
	default:
		err = p.printGrades(class)
	}
	if err != nil {
		return err
	}
	for _, s := range class {
		for _, problem := range s.Problems {
			plain.Fprintf(p.stderr, "leasehold: %s: %s\n", printable(s.Name), printable(problem))
			err = &exitStatus{code: exitError}
		}
	}
	return err
}

// checkSubmitted checks one solution, and reports the progress.
func (p *program) checkSubmitted(ctx context.Context, student string, e exercise.Exercise, job exercise.Job) exercise.Result {
	r, _ := e.Check(ctx, job, func(exercise.Stage, exercise.Verdict, time.Duration) {}) // the result has the error as its reason
	outcome := fmt.Sprintf("%d of %d stages passed", r.Passed, r.Stages)
	if r.Verdict == exercise.NoVerdict {
		outcome = string(r.Verdict)
	} else if r.FailedStage != "" {
		outcome += ", and " + r.FailedStage + " failed"
	}
	if ctx.Err() == nil {
		plain.Fprintf(p.stderr, "%s: exercise %d in %s: %s\n", printable(student), e.Number, printable(filepath.Base(job.Dir)), outcome)
	}
	return r
}

func (p *program) printGrades(class []grade.Student) error {
	t := newTable(p.stdout)
	t.row("STUDENT", "LAB", "RESULT", "WITHOUT PROTECTION", "GUESSED")
	for _, s := range class {
		for _, lab := range s.Labs() {
			t.row(s.Name, lab.Name, lab.Verdict, lab.WithoutProtection, fmt.Sprintf("%d of %d", lab.Right, lab.Asked))
		}
	}
	t.gap()
	header := []string{"STUDENT", "LABS", "PREDICTIONS"}
	for _, e := range exercises() {
		header = append(header, fmt.Sprintf("EXERCISE %d", e.Number))
	}
	t.row(append(header, "TOTAL")...)
	for _, s := range class {
		row := []string{s.Name, strconv.Itoa(s.Completed), fmt.Sprintf("%d of %d", s.Guessed, s.Asked)}
		for _, e := range s.Exercises {
			cell := "-"
			if e.Points == exercise.NoScore {
				cell = string(exercise.NoVerdict)
			} else if e.Submitted {
				cell = fmt.Sprintf("%d of %d", e.Points, grade.ExercisePoints)
			}
			row = append(row, cell)
		}
		t.row(append(row, strconv.Itoa(s.Total))...)
	}
	return t.flush()
}

func (p *program) printGradesAsCSV(class []grade.Student) error {
	header := []string{"student", "labs_completed", "predictions_right", "predictions_made"}
	for _, e := range exercises() {
		header = append(header, fmt.Sprintf("exercise_%d", e.Number))
	}
	// Scripts select the columns by position, so the columns of later exercises come last.
	const totalColumn = 8
	rows := [][]string{slices.Insert(header, totalColumn, "total", "exercises_verified", "problems")}
	for _, s := range class {
		row := []string{spreadsheetText(s.Name), strconv.Itoa(s.Completed), strconv.Itoa(s.Guessed), strconv.Itoa(s.Asked)}
		for _, e := range s.Exercises {
			cell := ""
			if e.Points != exercise.NoScore {
				cell = strconv.Itoa(int(e.Points))
			}
			row = append(row, cell)
		}
		rows = append(rows, slices.Insert(row, totalColumn, strconv.Itoa(s.Total), strconv.FormatBool(s.Verified), spreadsheetText(strings.Join(s.Problems, " | "))))
	}
	return csv.NewWriter(p.stdout).WriteAll(rows)
}

// formulaStart matches where a spreadsheet may see the start of a formula: at the start of a cell,
// and after a semicolon, which separates the cells in many locales.
var formulaStart = regexp.MustCompile(`(^|;)([ "]*[-=+@])`)

// spreadsheetText inserts the apostrophe that makes a spreadsheet treat a formula as text.
func spreadsheetText(text string) string {
	return formulaStart.ReplaceAllString(printable(text), "$1'$2")
}
