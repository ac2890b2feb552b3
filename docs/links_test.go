package docs_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#{1,6} (.+)$`)
	fences  = regexp.MustCompile("(?ms)^```.*?^```")
	marks   = regexp.MustCompile(`[^\p{L}\p{N}\- _]`)
	proof   = regexp.MustCompile("\\[`(Test\\w+)`\\]\\(([^)]+)\\)")
	named   = regexp.MustCompile(`docs/[\w/-]+\.md`)
)

// anchors returns the link anchors of all headings in a page.
func anchors(text string) map[string]bool {
	all := make(map[string]bool)
	for _, h := range heading.FindAllStringSubmatch(fences.ReplaceAllString(text, ""), -1) {
		name := marks.ReplaceAllString(strings.ToLower(h[1]), "")
		all[strings.ReplaceAll(name, " ", "-")] = true
	}
	return all
}

// texts returns the contents, by path, of all files in the repository that have one of the extensions.
func texts(t *testing.T, extensions ...string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	err := filepath.WalkDir("..", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "data" || entry.Name() == "node_modules"):
			return fs.SkipDir
		case entry.IsDir() || !slices.Contains(extensions, filepath.Ext(file)):
			return nil
		}
		text, err := os.ReadFile(file)
		all[file] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Every relative link points to an existing file and, if it has an anchor, to a heading in that file.
func TestPages_LinkTargetsExist(t *testing.T) {
	pages, links := texts(t, ".md"), 0
	headings := make(map[string]map[string]bool)
	for page, text := range pages {
		headings[page] = anchors(text)
	}
	for page, text := range pages {
		for _, l := range link.FindAllStringSubmatch(fences.ReplaceAllString(text, ""), -1) {
			target, anchor, _ := strings.Cut(l[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			links++
			file := page
			if target != "" {
				file = filepath.Join(filepath.Dir(page), target)
			}
			if _, err := os.Stat(file); err != nil {
				t.Errorf("%s: the link target %s does not exist", page, l[1])
			} else if anchor != "" && !headings[file][anchor] {
				t.Errorf("%s: %s has no heading %s", page, file, anchor)
			}
		}
	}
	if links < 50 {
		t.Errorf("found only %d links, want at least 50", links)
	}
}

// Each test that is cited as evidence for a guarantee is in the file that the link names.
func TestGuarantees_NamedTestsExist(t *testing.T) {
	page, err := os.ReadFile("develop/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	tests := proof.FindAllStringSubmatch(string(page), -1)
	if len(tests) < 10 {
		t.Errorf("found only %d cited tests, want at least 10", len(tests))
	}
	for _, name := range tests {
		if file, err := os.ReadFile(filepath.Join("develop", name[2])); err != nil || !strings.Contains(string(file), "func "+name[1]+"(") {
			t.Errorf("%s is not in %s (%v)", name[1], name[2], err)
		}
	}
}

// Every page of the manual that a program, a script or a comment mentions exists.
func TestPages_MentionedInSourceFilesExist(t *testing.T) {
	names := 0
	for file, text := range texts(t, ".go", ".sh", ".py", ".yaml", ".ts", ".mjs", ".txt") {
		for _, page := range named.FindAllString(text, -1) {
			names++
			if _, err := os.Stat(filepath.Join("..", page)); err != nil {
				t.Errorf("%s mentions %s, which does not exist", file, page)
			}
		}
	}
	if names < 10 {
		t.Errorf("found only %d mentions of pages, want at least 10", names)
	}
}
