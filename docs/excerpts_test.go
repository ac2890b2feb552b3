package docs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// fencedBlock matches a block of code and its caption, if it has one. The groups are the language,
// the code, and the file that the caption links to.
var fencedBlock = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```\n(?:\nFrom \\[[^\\]]+\\]\\(([^)#]+)\\))?")

// omission matches a line that stands for omitted lines.
var omission = regexp.MustCompile(`(?m)^\s*(//|#) …$`)

// quotesCode reports whether the Go blocks of a page are excerpts, rather than code to compile.
func quotesCode(page string) bool {
	return filepath.Dir(page) == filepath.Join("..", "docs", "guide")
}

// An excerpt is a block that is followed by an empty line and a caption, which starts with "From" and links to
// a file of any kind. Its lines must be consecutive lines of that file, apart from their indentation. A line
// that contains only "// …" or "# …" stands for omitted lines. Mark pseudocode as text, not as go.
func TestExcerpts_MatchTheirFiles(t *testing.T) {
	for page, text := range texts(t, ".md") {
		for _, block := range fencedBlock.FindAllStringSubmatch(text, -1) {
			language, code, file := block[1], block[2], block[3]
			if file == "" {
				if language == "go" && quotesCode(page) {
					t.Errorf("%s: this block has no caption that names its file:\n%s", page, code)
				}
				continue
			}
			source, err := os.ReadFile(filepath.Join(filepath.Dir(page), file))
			if err == nil {
				err = findExcerpt(code, string(source))
			}
			if err != nil {
				t.Errorf("%s: excerpt of %s: %v", page, file, err)
			}
		}
	}
}

func TestExcerpts_MistakesAreFound(t *testing.T) {
	const source = "func f() {\n\tone()\n\ttwo()\n\n\tthree()\n}\n"
	for _, right := range []string{source, "one()\ntwo()\n", "func f() {\n\t// …\n\tthree()\n}\n", "# …\ntwo()\n# …\n"} {
		if err := findExcerpt(right, source); err != nil {
			t.Error(err)
		}
	}
	for _, wrong := range []string{"four()\n", "ne()\n", "one()\nthree()\n", "two()\n// …\none()\n", "one()\n// …\none()\n", "// …\n"} {
		if findExcerpt(wrong, source) == nil {
			t.Errorf("accepted %q", wrong)
		}
	}
}

// findExcerpt checks that the parts of an excerpt between its omissions occur in source, in order.
func findExcerpt(excerpt, source string) error {
	rest, quoted := "\n"+plainLines(source), false
	for _, part := range omission.Split(excerpt, -1) {
		lines := plainLines(part)
		if lines == "" {
			continue
		}
		_, after, found := strings.Cut(rest, "\n"+lines)
		if !found {
			return fmt.Errorf("these lines are missing from the file, or out of order:\n%s", lines)
		}
		rest, quoted = "\n"+after, true
	}
	if !quoted {
		return fmt.Errorf("%q quotes no line", excerpt)
	}
	return nil
}

// plainLines returns the lines of a text without indentation, alignment and empty lines.
func plainLines(text string) string {
	var plain strings.Builder
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 {
			plain.WriteString(strings.Join(words, " ") + "\n")
		}
	}
	return plain.String()
}
