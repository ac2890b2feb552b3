package docs_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The manual describes the current version, and the upgrade from the last release. After a new
// release, this test finds the pages that are outdated.
func TestPages_NameOnlyLastRelease(t *testing.T) {
	releases := strings.Fields(readFile(t, "../scripts/releases.txt"))
	last, older := releases[0], releases[1:]
	for _, page := range []string{"../CHANGELOG.md", "use/guarantees.md"} {
		if !strings.Contains(readFile(t, page), last) {
			t.Errorf("%s does not name the last release, %s", page, last)
		}
	}
	for page, text := range texts(t, ".md") {
		name := filepath.Base(page)
		for _, release := range older {
			identifiesStoredFormat := name == "recovery.md" && release == "ff365442"
			if strings.Contains(text, release) && !identifiesStoredFormat {
				t.Errorf("%s names the release %s, want only the last release, %s", page, release, last)
			}
		}
	}
}

// Each release of Go may drop a version of macOS. The variable macOS in cmd/link/internal/ld has the oldest one.
func TestREADME_NamesTheMacOSThatItsGoNeeds(t *testing.T) {
	const goVersion, macOS = "Go 1.27 or later", "macOS 13 or later"
	if readme := readFile(t, "../README.md"); !strings.Contains(readme, goVersion) || !strings.Contains(readme, macOS) {
		t.Errorf("the README must require %q together with %q; for another Go, look up both again", goVersion, macOS)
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
