package docs_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	chapter    = regexp.MustCompile(`(?m)^\s*chapter "([^"]+)"`)
	stepOfPage = regexp.MustCompile(`(?m)^### (.+)$`)
)

// submatches returns the first group of each match, sorted and without duplicates.
func submatches(pattern *regexp.Regexp, text string) []string {
	var all []string
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func TestLabs_PageAndScriptAreTheSameExperiment(t *testing.T) {
	scripts, err := filepath.Glob("../scripts/labs/[0-9][0-9]-*.sh")
	if err != nil || len(scripts) < 18 {
		t.Fatalf("found %d labs (%v)", len(scripts), err)
	}
	for _, file := range scripts {
		name := strings.TrimSuffix(filepath.Base(file), ".sh")
		t.Run(name, func(t *testing.T) {
			script, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			page, err := os.ReadFile(filepath.Join("labs", name+".md"))
			if err != nil {
				t.Fatal(err)
			}
			if chapters, steps := submatches(chapter, string(script)), submatches(stepOfPage, string(page)); !slices.Equal(chapters, steps) {
				t.Errorf("the script has the chapters %q, but the page has the steps %q", chapters, steps)
			}
			// The script prints the last two items.
			for _, item := range []string{"Run it", "In the Raft paper", "In the web UI"} {
				if !strings.Contains(string(page), "\n* **"+item+":** ") {
					t.Errorf("the list at the top of the page lacks the item %q", item)
				}
			}
			if !strings.Contains(string(script), "your_turn ") {
				t.Errorf("the script never lets the student type a command")
			}
		})
	}
}
