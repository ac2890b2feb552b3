package docs_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The manual names exactly the releases that the compatibility checks read from scripts/releases.txt.
func TestPages_NameEveryRelease(t *testing.T) {
	releases := strings.Fields(readFile(t, "../scripts/releases.txt"))
	commit := regexp.MustCompile(`\b[0-9a-f]{7,8}\b`)
	// commitsIn returns the commits in those lines of a page that begin with the prefix.
	commitsIn := func(page, prefix string) (commits []string) {
		for line := range strings.Lines(readFile(t, page)) {
			if strings.HasPrefix(line, prefix) {
				commits = append(commits, commit.FindAllString(line, -1)...)
			}
		}
		return commits
	}

	promised := commitsIn("use/guarantees.md", "The released versions")
	slices.Reverse(promised) // that sentence begins with the oldest release
	if !slices.Equal(promised, releases) {
		t.Errorf("the compatibility promise names the releases %q, want %q", promised, releases)
	}
	if headings := commitsIn("operate/upgrade.md", "## Upgrading from "); !slices.Equal(headings, releases) {
		t.Errorf("the upgrade notes have headings for %q, want %q", headings, releases)
	}
	if listed := commitsIn("operate/upgrade.md", "git rev-list"); !slices.Equal(listed, releases) {
		t.Errorf("the command in the upgrade notes looks for %q, want %q", listed, releases)
	}
	changes := releases[:len(releases)-1] // the first release has no changes
	if headings := commitsIn("../CHANGELOG.md", "## "); !slices.Equal(headings, changes) {
		t.Errorf("the changelog has headings for %q, want %q", headings, changes)
	}
}

func readFile(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
