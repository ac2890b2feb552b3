package grade

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Result is the result file that a lab writes; see scripts/labs/lib.sh.
type Result struct {
	Lab        string           `json:"lab"`
	Protection bool             `json:"protection"`
	Verdict    string           `json:"verdict"` // passed, failed or inconclusive
	Conclusion string           `json:"conclusion"`
	TookMillis int64            `json:"took_ms"`
	At         string           `json:"at"`
	Evidence   map[string]int64 `json:"evidence"`
	Guesses    []Guess          `json:"guesses"`
}

// Guess is a student's prediction. The field Guess is empty if the lab ran without questions.
type Guess struct {
	Question string `json:"question"`
	Guess    string `json:"guess"`
	Measured *int64 `json:"measured,omitempty"` // set if the question asked for a number
	Right    bool   `json:"right"`
}

// Guessed returns the number of correct predictions and the number of predictions made.
func (r Result) Guessed() (right, asked int) {
	for _, g := range r.Guesses {
		if g.Guess != "" {
			asked++
			if g.Right {
				right++
			}
		}
	}
	return right, asked
}

// gradeLabs reads and counts the lab results.
func (s *Student) gradeLabs(sub submission) {
	for _, file := range sub.jsonFiles(s, labDirs) {
		if err := s.addLab(sub, file); err != nil {
			s.problem(fmt.Errorf("%s: %w", file, err))
		}
	}
	slices.SortStableFunc(s.Results, func(a, b Result) int { return strings.Compare(a.Lab, b.Lab) })
}

func (s *Student) addLab(sub submission, file string) error {
	var r Result
	if err := sub.readJSON(file, &r); err != nil {
		return err
	}
	if r.Lab == "" || !slices.Contains([]string{"passed", "failed", "inconclusive"}, r.Verdict) {
		return errors.New("not a lab result")
	}
	if slices.ContainsFunc(s.Results, func(o Result) bool { return o.Lab == r.Lab && o.Protection == r.Protection }) {
		return errors.New("ignored, because another file has a result of the same lab")
	}
	right, asked := r.Guessed()
	s.Guessed, s.Asked = s.Guessed+right, s.Asked+asked
	if r.Protection && r.Verdict == "passed" {
		s.Passed++
		if asked > 0 {
			s.Completed++
		}
	}
	s.Results = append(s.Results, r)
	return nil
}

// Lab combines the runs of one lab with and without protection.
type Lab struct {
	Name string
	// Verdict and WithoutProtection are "-" if there was no such run.
	Verdict, WithoutProtection string
	// Right and Asked count the predictions of both runs.
	Right, Asked int
}

// Labs returns the labs that the student has run, in order.
func (s Student) Labs() []Lab {
	var labs []Lab
	for _, r := range s.Results {
		if len(labs) == 0 || labs[len(labs)-1].Name != r.Lab {
			labs = append(labs, Lab{Name: r.Lab, Verdict: "-", WithoutProtection: "-"})
		}
		lab := &labs[len(labs)-1]
		if r.Protection {
			lab.Verdict = r.Verdict
		} else {
			lab.WithoutProtection = r.Verdict
		}
		right, asked := r.Guessed()
		lab.Right, lab.Asked = lab.Right+right, lab.Asked+asked
	}
	return labs
}
