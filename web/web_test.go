package web

import (
	"bytes"
	"fmt"
	"io/fs"
	"os/exec"
	"regexp"
	"slices"
	"testing"
)

// The modules without a document pass their own tests.
func TestModules(t *testing.T) {
	node, err := exec.LookPath("node")
	if err != nil {
		t.Skip("the modules of the page were not tested: there is no Node.js (20 or later) here")
	}
	if out, err := exec.CommandContext(t.Context(), node, "--test", "feed.test.mjs", "panels.test.mjs", "past.test.mjs", "state.test.mjs").CombinedOutput(); err != nil {
		t.Errorf("node --test: %v\n%s", err, out)
	}
}

// Each module finds what it imports among the served files, and each element that it asks
// for in the page.
func TestReferences(t *testing.T) {
	page, err := Files.ReadFile("index.html")
	if err != nil {
		t.Fatal(err)
	}
	modules, err := fs.Glob(Files, "*.mjs")
	if err != nil || len(modules) == 0 {
		t.Fatalf("got modules %v, %v", modules, err)
	}
	for _, module := range modules {
		text, err := Files.ReadFile(module)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`from '\./([^']+)'`).FindAllSubmatch(text, -1) {
			if !slices.Contains(modules, string(m[1])) {
				t.Errorf("%s imports %s, which is not served", module, m[1])
			}
		}
		for _, m := range regexp.MustCompile(`\$\('([^']+)'\)`).FindAllSubmatch(text, -1) {
			if !bytes.Contains(page, fmt.Appendf(nil, `id="%s"`, m[1])) {
				t.Errorf("%s asks for #%s, which is not in index.html", module, m[1])
			}
		}
	}
}
