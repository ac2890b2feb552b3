package raftfix

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// The workarounds of this package, and cluster/disk/segments, rely on the internals of these versions.
func TestGoMod_NamesTheReviewedVersions(t *testing.T) {
	goMod, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	for _, reviewed := range []struct{ module, version string }{
		{"github.com/hashicorp/raft", "v1.8.0"},
		{"github.com/hashicorp/raft-wal", "v0.4.1"},
	} {
		var got []string // A replace directive would add a second line.
		for line := range strings.Lines(string(goMod)) {
			directive, _, _ := strings.Cut(line, "//")
			if words := strings.Fields(strings.ReplaceAll(directive, `"`, "")); slices.Contains(words, reviewed.module) {
				got = append(got, strings.Join(words, " "))
			}
		}
		if want := []string{reviewed.module + " " + reviewed.version}; !slices.Equal(got, want) {
			t.Errorf(`go.mod has %q, want %q; follow "Upgrade the Raft libraries" in CONTRIBUTING.md before you change this test`, got, want)
		}
	}
}
