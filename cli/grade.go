package cli

import (
	"fmt"

	urfave "github.com/urfave/cli/v2"

	"leasehold/cli/internal/grade"
)

func (p *program) gradeCommand() *urfave.Command {
	var asJSON bool
	return &urfave.Command{
		Name:      "grade",
		Category:  labs,
		Usage:     "summarize the lab results of students",
		UsageText: "leasehold grade [--json] DIR…",
		Description: `Each DIR holds the results of one student, and its name is used as the student's name. The
labs write their results to data/labs, so copy that directory from each student under a
different name.

Students can edit the result files. Use this command for an overview, not for an exam.`,
		Flags:  []urfave.Flag{&urfave.BoolFlag{Name: "json", Destination: &asJSON, Usage: "print one JSON object with all details"}},
		Action: func(c *urfave.Context) error { return p.grade(c, asJSON) },
	}
}

func (p *program) grade(c *urfave.Context, asJSON bool) error {
	if !c.Args().Present() {
		return usagef(c, "the DIR with a student's results is missing; the labs write their results to data/labs")
	}
	read := func(name string) ([]byte, error) { return readFile(c.Context, name, maxRecord) }
	var all []grade.Student
	for _, dir := range c.Args().Slice() {
		g, err := grade.Read(dir, read)
		if err != nil {
			return err
		}
		all = append(all, g)
	}
	if asJSON {
		return p.printJSON(struct {
			Students []grade.Student `json:"students"`
		}{all})
	}
	t := newTable(p.stdout)
	t.row("STUDENT", "LAB", "RESULT", "WITHOUT PROTECTION", "GUESSED")
	for _, g := range all {
		for _, r := range g.Results {
			if r.Protection {
				right, asked := r.Guessed()
				t.row(g.Name, r.Lab, r.Verdict, g.WithoutProtection(r.Lab), fmt.Sprintf("%d of %d", right, asked))
			}
		}
	}
	return t.flush()
}
