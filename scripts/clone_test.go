package scripts_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Git on Windows converts line endings to CRLF by default. .gitattributes must prevent that for
// scripts, so that bash in WSL can run them.
func TestClone_WithWindowsSettings_KeepsUnixLineEndings(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{".gitattributes": "../.gitattributes", "lib.sh": "lib.sh"}
	for name, from := range files {
		text, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	git := func(args ...string) {
		t.Helper()
		c := exec.Command("git", append([]string{"-C", dir, "-c", "core.autocrlf=true", "-c", "core.eol=crlf"}, args...)...)
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("git %q: %v\n%s", args, err, out)
		}
	}
	git("init", "-q")
	git("add", ".")
	git("checkout-index", "--all", "--prefix=clone/")
	text, err := os.ReadFile(filepath.Join(dir, "clone", "lib.sh"))
	if err != nil {
		t.Fatal(err)
	}
	if bytes.ContainsRune(text, '\r') {
		t.Error("the checked-out lib.sh has CRLF line endings, want LF")
	}
}
