// Package grade reads the result files that the labs write, for "leasehold grade".
package grade

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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

// Student holds the results of one student.
type Student struct {
	Name    string   `json:"student"`
	Passed  int      `json:"passed"`  // labs passed with protection
	Guessed int      `json:"guessed"` // guesses that were right
	Asked   int      `json:"asked"`   // guesses that were made
	Results []Result `json:"results"`
}

// Read reads one student's results from dir, in the order of the labs. It opens files with
// readFile.
func Read(dir string, readFile func(name string) ([]byte, error)) (Student, error) {
	path, err := filepath.Abs(dir) // resolves "." to the directory's name
	if err != nil {
		return Student{}, err
	}
	g := Student{Name: filepath.Base(path)}
	files, err := os.ReadDir(dir)
	if err != nil {
		return g, err
	}
	for _, file := range files { // sorted by name, which begins with the lab's number
		if !strings.HasSuffix(file.Name(), ".json") {
			continue
		}
		r, err := readResult(readFile, filepath.Join(dir, file.Name()))
		if err != nil {
			return g, err
		}
		right, asked := r.Guessed()
		g.Guessed, g.Asked = g.Guessed+right, g.Asked+asked
		if r.Protection && r.Verdict == "passed" {
			g.Passed++
		}
		g.Results = append(g.Results, r)
	}
	if len(g.Results) == 0 {
		return g, fmt.Errorf("%s contains no lab results", dir)
	}
	return g, nil
}

func readResult(readFile func(name string) ([]byte, error), file string) (r Result, err error) {
	text, err := readFile(file)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, fmt.Errorf("%s: %w", file, err)
	}
	if r.Lab == "" || !slices.Contains([]string{"passed", "failed", "inconclusive"}, r.Verdict) {
		return r, fmt.Errorf("%s: %w", file, errors.New("not a lab result"))
	}
	return r, nil
}

// Guessed returns the number of correct guesses and the number of guesses made.
func (r Result) Guessed() (right, asked int) {
	for _, g := range r.Guesses {
		if g.Guess != "" {
			asked++
		}
		if g.Right {
			right++
		}
	}
	return right, asked
}

// WithoutProtection returns the verdict of the lab's run without protection, or "-" if there was no
// such run.
func (g Student) WithoutProtection(lab string) string {
	for _, r := range g.Results {
		if r.Lab == lab && !r.Protection {
			return r.Verdict
		}
	}
	return "-"
}
