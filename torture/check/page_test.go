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

// In docs/use/guarantees.md, each guarantee lists its properties, and a table explains the properties
// that belong to no guarantee.
func TestProperties_AreMappedToGuarantees(t *testing.T) {
	page := readPage(t, "use/guarantees.md")
	id := regexp.MustCompile(`\bP\d+[a-z]?\b`)
	for _, named := range id.FindAllString(page, -1) {
		if !slices.ContainsFunc(properties, func(p Property) bool { return p.ID == named }) {
			t.Errorf("the page names %s, which the checker does not have", named)
		}
	}

	var mapped []string
	for n := 1; n <= 10; n++ {
		_, section, _ := strings.Cut(page, fmt.Sprintf("\n### G%d: ", n))
		section, _, _ = strings.Cut(section, "\n#")
		_, list, found := strings.Cut(section, "\n* Properties: ")
		if !found {
			t.Errorf("G%d has no section with a list of properties", n)
		}
		mapped = append(mapped, id.FindAllString(list, -1)...)
	}
	for _, p := range properties {
		if !slices.Contains(mapped, p.ID) && !strings.Contains(page, "\n| "+p.ID+" | ") {
			t.Errorf("%s belongs to no guarantee, and is not in the table of other properties", p.ID)
		}
	}
}
