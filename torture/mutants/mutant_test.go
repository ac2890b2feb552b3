package mutants

import (
	"cmp"
	"flag"
	"fmt"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

var (
	hunted = flag.String("hunt", "M4,M5,M8,M11,M13,M16,M51", "comma-separated IDs of the mutants to test, or \"all\"")
	seeds  = flag.Int("seeds", 20, "maximum number of seeds for each mutant")
)

// root returns the root directory of the module.
func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestMutants_ApplyAndCompile(t *testing.T) {
	all, err := All()
	if err != nil {
		t.Fatal(err)
	}
	if len(all) < 16 {
		t.Fatalf("there are %d mutants, want 16 or more", len(all))
	}
	for _, m := range all {
		t.Run(m.ID, func(t *testing.T) {
			overlay, err := m.Overlay(root(t), t.TempDir())
			if err != nil {
				t.Fatalf("update this mutant's file in torture/mutants/testdata to match the changed code: %v", err)
			}
			if testing.Short() {
				return
			}
			build := exec.CommandContext(t.Context(), "go", "build", "-overlay", overlay)
			for _, e := range m.Edits {
				build.Args = append(build.Args, "./"+path.Dir(e.File))
			}
			build.Dir = root(t)
			if out, err := build.CombinedOutput(); err != nil {
				t.Errorf("%s does not compile: %v\n%s", m.Name, err, out)
			}
		})
	}
}

// Each mutant, a deliberately injected bug, is detected as a violation of the property that it names.
func TestMutants_AreCaught(t *testing.T) {
	if testing.Short() {
		t.Skip("builds and runs a simulation for each mutant")
	}
	all, err := All()
	if err != nil {
		t.Fatal(err)
	}
	var noteNotSeeded sync.Once
	for _, m := range selectHunted(t, all) {
		t.Run(m.ID, func(t *testing.T) {
			h := Hunt{Root: root(t), Dir: t.TempDir(), Seeds: *seeds}
			k, err := h.Look(t.Context(), m)
			if err != nil {
				t.Fatal(err)
			}
			if k.notSeeded != nil {
				noteNotSeeded.Do(func() { fmt.Println(k.notSeeded) })
			}
			fmt.Println(k.Row())
			if !k.Killed() && m.Entries > 0 {
				t.Errorf("%s: the exhaustive search did not fail within %d entries; its output:\n%s", m.Name, m.Entries, k.Output)
			} else if !k.Killed() {
				t.Errorf("%s: %d seeds violated %v, but not %s; the last output:\n%s\nTo repeat this hunt: go test ./torture/mutants -count 1 -timeout 0 -v -run AreCaught -hunt %s -seeds %d",
					m.Name, cmp.Or(m.SearchSeeds, *seeds), k.Violated, m.Breaks, k.Output, m.ID, *seeds)
			}
		})
	}
}

// selectHunted returns the mutants that the flag -hunt names.
func selectHunted(t *testing.T, all []Mutant) (selected []Mutant) {
	t.Helper()
	if *hunted == "all" {
		return all
	}
	for id := range strings.SplitSeq(*hunted, ",") {
		i := slices.IndexFunc(all, func(m Mutant) bool { return m.ID == id })
		if i < 0 {
			t.Fatalf("there is no mutant %q", id)
		}
		selected = append(selected, all[i])
	}
	return selected
}

func TestParse_SecondLine_ChoosesTheHunter(t *testing.T) {
	for line, want := range map[string]Mutant{
		"breaks P3 within 2 minutes":                          {Breaks: "P3", Minutes: 2},
		"breaks wrong-member within 500 seeds of the search":  {Breaks: "wrong-member", SearchSeeds: 500},
		"breaks P7 within 2 entries of the exhaustive search": {Breaks: "P7", Entries: 2},
	} {
		got, err := parse("name\n" + line + "\n\nwhy\n\n---- a.go\nx\n==== becomes\ny\n----\n")
		if err != nil || got.Breaks != want.Breaks || got.Minutes != want.Minutes || got.SearchSeeds != want.SearchSeeds || got.Entries != want.Entries {
			t.Errorf("%q: got %+v, %v; want %+v", line, got, err, want)
		}
	}
}
