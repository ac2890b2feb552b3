package scripts_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// repository is a temporary git repository.
type repository struct{ shell }

// newRepository copies the named files from the root of this repository into a new one.
func newRepository(t *testing.T, names ...string) repository {
	t.Helper()
	r := repository{shell{dir: t.TempDir(), env: []string{"CI=", "MAKEFLAGS="}}}
	r.run(t, "git", "init", "-q").expect(t, 0)
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join("..", name))
		if err != nil {
			t.Fatal(err)
		}
		r.write(t, name, string(text))
	}
	return r
}

// write creates a file in the repository. The file is executable, so that it can be a script.
func (r repository) write(t *testing.T, name, text string) {
	t.Helper()
	file := filepath.Join(r.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o755)); err != nil {
		t.Fatal(err)
	}
}

func TestAPIDiff_FailsOnlyOnIncompatibleChanges(t *testing.T) {
	if testing.Short() {
		t.Skip("it downloads apidiff; make check runs it")
	}
	t.Parallel()
	r := newRepository(t, "scripts/apidiff.sh", "scripts/apidiff-known.txt")
	for name, text := range map[string]string{
		"go.mod":          "module m\n\ngo 1.26\n",
		"main.go":         "package main\n\nfunc Command() {}\nfunc main() {}\n",
		"a/a.go":          "package a\n\nfunc Removed() {}\nfunc Changed(int) {}\n",
		"a/internal/i.go": "package internal\n\nfunc Hidden() {}\n",
		"gone/gone.go":    "package gone\n",
		"nested/go.mod":   "module m/nested\n\ngo 1.26\n",
		"nested/n.go":     "package nested\n\nfunc Removed() {}\n",
	} {
		r.write(t, name, text)
	}
	r.run(t, "git", "add", ".").expect(t, 0)
	r.run(t, "git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", "commit", "-qm", "release").expect(t, 0)
	check := func() result { return r.run(t, "scripts/apidiff.sh", "HEAD") }

	r.write(t, "main.go", "package main\n\nfunc main() {}\n")
	r.write(t, "a/internal/i.go", "package internal\n")
	r.write(t, "a/added.go", "package a\n\nfunc Added() {}\n")
	check().expect(t, 0, "no unexpected change since HEAD")

	r.write(t, "a/a.go", "package a\n\nfunc Changed(string) {}\n")
	r.write(t, "nested/n.go", "package nested\n")
	r.run(t, "git", "rm", "-rq", "gone").expect(t, 0)
	r.write(t, "scripts/apidiff-known.txt", "another-commit m/a.Removed\nHEAD m/a.Change\n")
	check().expect(t, 1, "m/a.Removed: removed", "m/a.Changed: changed from func(int) to func(string)", "m/gone: removed", "m/nested.Removed: removed")

	r.write(t, "scripts/apidiff-known.txt", "HEAD m/a.Removed\nHEAD m/a.Changed\nHEAD m/gone\nHEAD m/nested.Removed\n")
	check().expect(t, 0)

	r.write(t, "a/a.go", "package a\n\nvar Broken = missing\n")
	check().expect(t, 1, "undefined: missing")
}

func TestAPIDiff_WithoutHistory_FailsOnlyInCI(t *testing.T) {
	t.Parallel()
	r := newRepository(t, "scripts/apidiff.sh")
	r.write(t, "scripts/releases.txt", "2222222\n1111111\n")
	r.run(t, "scripts/apidiff.sh").expect(t, 0, "NOT CHECKED", "2222222", "1111111", "git fetch --unshallow")
	r.run(t, "env", "CI=true", "scripts/apidiff.sh").expect(t, 1, "NOT CHECKED")
}
