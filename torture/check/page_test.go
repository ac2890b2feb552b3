package check

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func readPage(t *testing.T, name string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// docs/develop/testing.md describes each property with the same sentence as the report.
func TestProperties_Page(t *testing.T) {
	page := readPage(t, "develop/testing.md")
	for _, p := range Properties() {
		if row := fmt.Sprintf("\n| %s | %s |\n", p.ID, p.Sentence); !strings.Contains(page, row) {
			t.Errorf("the page lacks this row:%s", row)
		}
	}
}

// docs/develop/testing.md lists the properties of each guarantee, and leaves no property out.
func TestProperties_AreMappedToGuarantees(t *testing.T) {
	_, section, _ := strings.Cut(readPage(t, "develop/testing.md"), "\n## Evidence for each guarantee\n")
	section, _, _ = strings.Cut(section, "\n#")
	for n := 1; n <= 10; n++ {
		if !regexp.MustCompile(fmt.Sprintf(`\n\| G%d: [^|]+\| P\d`, n)).MatchString(section) {
			t.Errorf("G%d has no row with a list of properties", n)
		}
	}

	mapped := regexp.MustCompile(`\bP\d+[a-z]?\b`).FindAllString(section, -1)
	for _, named := range mapped {
		if !slices.ContainsFunc(properties, func(p Property) bool { return p.ID == named }) {
			t.Errorf("the page names %s, which the checker does not have", named)
		}
	}
	for _, p := range properties {
		if !slices.Contains(mapped, p.ID) {
			t.Errorf("%s belongs to no guarantee", p.ID)
		}
	}
}
