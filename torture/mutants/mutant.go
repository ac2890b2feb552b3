package mutants

import (
	"embed"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
)

//go:embed testdata/*.txt
var texts embed.FS

// Mutant is a version of leasehold with one deliberate bug.
type Mutant struct {
	ID   string // "M4"
	Name string
	// Breaks is the property that should be violated ("P10"), or the oracle of the search that
	// should report the mutant ("wrong-member").
	Breaks string
	// Minutes is the virtual duration that a simulation needs to reach the bug.
	Minutes int
	// SearchSeeds is the number of seeds within which the search has to find the mutant. It is 0
	// for a mutant that the simulation hunts.
	SearchSeeds int
	// Entries is the length of the shortest log with which the exhaustive search of the lease table
	// has to find the mutant. It is 0 for all other mutants.
	Entries int
	Why     string
	Edits   []Edit
}

// Edit replaces a text that occurs once in a file.
type Edit struct {
	File          string // relative to the root of the module, with slashes
	Before, After string
}

// All returns the mutants, in the order of their numbers.
func All() ([]Mutant, error) {
	files, err := texts.ReadDir("testdata")
	if err != nil {
		return nil, err
	}
	all := make([]Mutant, 0, len(files))
	for _, f := range files {
		text, err := texts.ReadFile(path.Join("testdata", f.Name()))
		if err != nil {
			return nil, err
		}
		m, err := parse(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name(), err)
		}
		number, _, _ := strings.Cut(f.Name(), "-")
		m.ID = "M" + strings.TrimLeft(number, "M0")
		all = append(all, m)
	}
	return all, nil
}

// The file of a mutant has this format:
//
//	the name of the mutant
//	breaks P10 within 1 minutes
//
//	an explanation of the bug
//
//	---- lease/apply.go
//	the original text
//	==== becomes
//	its replacement
//	---- the next file, or nothing after the last edit
//
// A mutant that the search hunts has a second line such as
//
//	breaks wrong-member within 2000 seeds of the search
//
// and a mutant that the exhaustive search of the lease table hunts has a second line such as
//
//	breaks P7 within 2 entries of the exhaustive search
const (
	beginEdit = "\n---- "
	endEdits  = "\n----\n"
	becomes   = "\n==== becomes\n"
)

func parse(text string) (Mutant, error) {
	header, edits, err := ParseEdits(text)
	if err != nil {
		return Mutant{}, err
	}
	head := strings.SplitN(header, "\n", 3)
	if len(head) < 3 {
		return Mutant{}, fmt.Errorf("the file must have a title, a \"breaks\" line, an explanation and at least one edit")
	}
	m := Mutant{Name: head[0], Why: strings.TrimSpace(head[2]), Edits: edits}
	format, limit := "breaks %s within %d minutes", &m.Minutes
	if strings.HasSuffix(head[1], " seeds of the search") {
		format, limit = "breaks %s within %d seeds of the search", &m.SearchSeeds
	} else if strings.HasSuffix(head[1], " entries of the exhaustive search") {
		format, limit = "breaks %s within %d entries of the exhaustive search", &m.Entries
	}
	if _, err := fmt.Sscanf(head[1], format, &m.Breaks, limit); err != nil {
		return m, fmt.Errorf("invalid line %q: must name a property or oracle, and a limit in minutes, seeds or entries: %w", head[1], err)
	}
	return m, nil
}

// ParseEdits splits a text in the format of the files in testdata into its edits and the header that
// precedes them.
func ParseEdits(text string) (header string, edits []Edit, err error) {
	text, ended := strings.CutSuffix(text, endEdits)
	if !ended {
		return "", nil, fmt.Errorf("the file must end with a line of four dashes")
	}
	parts := strings.Split(text, beginEdit)
	if len(parts) < 2 {
		return "", nil, fmt.Errorf("the file must have at least one edit")
	}
	for _, part := range parts[1:] {
		file, change, _ := strings.Cut(part, "\n")
		before, after, ok := strings.Cut(change+"\n", becomes)
		if !ok {
			return "", nil, fmt.Errorf("the edit of %s has no \"==== becomes\" line", file)
		}
		edits = append(edits, Edit{file, before + "\n", after})
	}
	return parts[0], edits, nil
}

// Apply returns the mutated text of every file below root that the mutant changes. It writes nothing.
func (m Mutant) Apply(root string) (map[string]string, error) {
	changed := make(map[string]string)
	for _, e := range m.Edits {
		text, ok := changed[e.File]
		if !ok {
			source, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(e.File)))
			if err != nil {
				return nil, err
			}
			text = string(source)
		}
		if n := strings.Count(text, e.Before); n != 1 {
			return nil, fmt.Errorf("%s: the text to replace occurs in %s %d times, but must occur exactly once:\n%s", m.ID, e.File, n, e.Before)
		}
		changed[e.File] = strings.Replace(text, e.Before, e.After, 1)
	}
	return changed, nil
}

// Overlay writes the mutated files of the module at root into dir. It returns the path of a file for
// `go build -overlay`, which then compiles the mutated files instead of the originals.
func (m Mutant) Overlay(root, dir string) (string, error) {
	changed, err := m.Apply(root)
	if err != nil {
		return "", err
	}
	replace := make(map[string]string)
	for file, text := range changed {
		to := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, filepath.FromSlash(file))] = to
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	to := filepath.Join(dir, "overlay.json")
	return to, os.WriteFile(to, overlay, 0o600)
}
