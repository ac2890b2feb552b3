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

// Result is what a lab leaves behind, see scripts/labs/lib.sh.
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

// Guess is what a student expected. Guess is empty if the lab was run without
// questions.
type Guess struct {
	Question string `json:"question"`
	Guess    string `json:"guess"`
	Measured *int64 `json:"measured,omitempty"` // where a number was asked for
	Right    bool   `json:"right"`
}

// Student are the results of one student.
type Student struct {
	Name    string   `json:"student"`
	Passed  int      `json:"passed"`  // labs passed with protection
	Guessed int      `json:"guessed"` // guesses that were right
	Asked   int      `json:"asked"`   // guesses that were made
	Results []Result `json:"results"`
}

// Read reads the results in a dir, in the order of the labs.
func Read(dir string, readFile func(name string) ([]byte, error)) (Student, error) {
	path, err := filepath.Abs(dir) // "." has a name, too
	if err != nil {
		return Student{}, err
	}
	g := Student{Name: filepath.Base(path)}
	files, err := os.ReadDir(dir)
	if err != nil {
		return g, err
	}
	for _, file := range files { // sorted by name, which begins with the number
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

// WithoutProtection is the verdict of the same lab without protection, if it was run.
func (g Student) WithoutProtection(lab string) string {
	for _, r := range g.Results {
		if r.Lab == lab && !r.Protection {
			return r.Verdict
		}
	}
	return "-"
}
