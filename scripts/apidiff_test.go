package scripts_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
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

func TestAPIDiff_FailsOnlyOnUnannouncedBreaksOfPublicNames(t *testing.T) {
	if testing.Short() {
		t.Skip("it downloads apidiff; make check runs it")
	}
	t.Parallel()
	r := newRepository(t, "scripts/apidiff.sh")
	for name, text := range map[string]string{
		"go.mod":                  "module m\n\ngo 1.26\n",
		"client/client.go":        "package client\n\nimport \"m/lease\"\n\ntype FieldError = lease.FieldError\n",
		"client/new.go":           "package client\n\nfunc New() {}\n",
		"client/clienttest/c.go":  "package clienttest\n",
		"cluster/cluster.go":      "package cluster\n\nfunc Open() {}\n",
		"examples/go.mod":         "module m/examples\n\ngo 1.26\n",
		"examples/nodes/nodes.go": "package nodes\n\nfunc Start(int) {}\n",
		"fence/fence.go":          "package fence\n",
		"fence/sqlfence/items.go": "package sqlfence\n\ntype Items[K any] struct{}\n\nfunc (*Items[K]) Claim() {}\n",
		"httpapi/wire/wire.go":    "package wire\n",
		"lease/lease.go":          "package lease\n\ntype FieldError struct{ Field string }\ntype FieldErrors struct{}\n",
	} {
		r.write(t, name, text)
	}
	r.run(t, "git", "add", ".").expect(t, 0)
	r.run(t, "git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", "commit", "-qm", "release").expect(t, 0)
	r.write(t, "scripts/releases.txt", "HEAD\n1111111\n")
	check := func(changelog string) result {
		r.write(t, "CHANGELOG.md", "## Changes since HEAD\n"+changelog+"\n")
		return r.run(t, "scripts/apidiff.sh")
	}

	r.run(t, "git", "rm", "-rq", "cluster").expect(t, 0)
	r.write(t, "lease/lease.go", "package lease\n\ntype FieldError struct{ Field string }\n")
	r.write(t, "client/added.go", "package client\n\nfunc Added() {}\n")
	check("").expect(t, 0, "no unexpected change since HEAD")

	r.write(t, "client/new.go", "package client\n")
	r.write(t, "examples/nodes/nodes.go", "package nodes\n\nfunc Start(string) {}\n")
	r.write(t, "fence/sqlfence/items.go", "package sqlfence\n\ntype Items[K any] struct{}\n")
	r.write(t, "lease/lease.go", "package lease\n\ntype FieldError struct{}\n")
	changes := []string{
		"client.New: removed", "nodes.Start: changed from func(int) to func(string)",
		"sqlfence.Items.Claim: removed", "lease.FieldError.Field: removed",
	}
	const steps = "\n### Upgrade steps\n"
	quoted := "`" + strings.Join(changes, "` `") + "`"
	// Neither a name alone nor a change outside the current upgrade steps announces a break.
	check(quoted+steps+"`client.New` `nodes.Start: removed`\n## Older releases"+steps+quoted).expect(t, 1, changes...)

	announced := steps + quoted
	check(announced).expect(t, 0)

	r.write(t, "httpapi/wire/wire.go", "package wire\n\nvar Broken = missing\n")
	check(announced).expect(t, 1, "undefined: missing")

	r.run(t, "git", "rm", "-rq", "client/clienttest").expect(t, 0)
	check(announced).expect(t, 1, "client/clienttest was removed")
}

func TestAPIDiff_WithoutHistory_FailsOnlyInCI(t *testing.T) {
	t.Parallel()
	r := newRepository(t, "scripts/apidiff.sh")
	r.write(t, "scripts/releases.txt", "2222222\n")
	r.run(t, "scripts/apidiff.sh").expect(t, 0, "NOT CHECKED", "2222222", "git fetch --unshallow")
	r.run(t, "env", "CI=true", "scripts/apidiff.sh").expect(t, 1, "NOT CHECKED")
}
