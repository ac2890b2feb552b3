package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTour_LinksOnlyToAGivenRepository(t *testing.T) {
	for address, want := range map[string]string{
		"":                              `<a href="/docs/labs">`,
		"https://example.test/a/b.git/": `<a href="https://example.test/a/b/blob/HEAD/docs/labs">`,
	} {
		repository, err := parseRepository(address)
		if err != nil {
			t.Fatal(err)
		}
		if html, err := renderTour(os.DirFS(".."), repository); err != nil || !strings.Contains(html, want) {
			t.Errorf("the tour for %q lacks %s: %v\n%s", address, want, err, html)
		}
	}
}

func TestTour_DoesNotMentionALocalCluster(t *testing.T) {
	html, err := renderTour(os.DirFS(".."), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{":8100", "make wipe", "NODES=", "The paper's cases"} {
		if strings.Contains(html, text) {
			t.Errorf("the playground's tour contains %q, which only a local cluster has", text)
		}
	}
}

func TestRepository_MustBeAPublicWebAddress(t *testing.T) {
	for _, address := range []string{"example.test/a", "git@example.test:a", "https://me:secret@example.test/a"} {
		if _, err := parseRepository(address); err == nil {
			t.Errorf("%q was accepted, want an error", address)
		}
	}
}

func TestWrite_MovesAllFilesIfOneChanges(t *testing.T) {
	scriptOf := func(program string) string {
		dir := t.TempDir()
		site := files{"index.html": []byte(`src="playground/site/start.js"`), siteDir + "/start.js": nil, programFile: []byte(program)}
		if err := site.write(dir); err != nil {
			t.Fatal(err)
		}
		page, err := os.ReadFile(filepath.Join(dir, "index.html"))
		if err != nil {
			t.Fatal(err)
		}
		script := strings.Split(string(page), `"`)[1]
		if _, err := os.Stat(filepath.Join(dir, script)); err != nil {
			t.Errorf("the page names a missing script: %v", err)
		}
		return script
	}
	if first, same, other := scriptOf("a"), scriptOf("a"), scriptOf("b"); first != same || first == other {
		t.Errorf("the scripts are %s, %s and %s, want only the last to differ", first, same, other)
	}
}
