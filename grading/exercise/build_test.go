package exercise

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// newModule returns a job whose repository is a module with these files.
func newModule(t *testing.T, files map[string]string) *Job {
	t.Helper()
	job := &Job{Root: t.TempDir(), Scratch: t.TempDir()}
	for name, text := range files {
		writeFile(t, filepath.Join(job.Root, name), text)
	}
	return job
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// If the overlay had no effect, exercise 4 would check the repository's correct code instead of the
// student's code.
func TestCompile_AppliesAnOverlayBelowASymbolicLink(t *testing.T) {
	job := newModule(t, map[string]string{"go.mod": "module m\n", "m.go": "package m\n"})
	link, edited, overlay := filepath.Join(job.Scratch, "link"), filepath.Join(job.Scratch, "m.go"), filepath.Join(job.Scratch, "overlay.json")
	if err := os.Symlink(job.Root, link); err != nil {
		t.Fatal(err)
	}
	job.Root = link
	writeFile(t, edited, "package m\nnot Go\n")
	writeFile(t, overlay, fmt.Sprintf(`{"Replace":{%q:%q}}`, filepath.Join(link, "m.go"), edited))
	err := Compile(t.Context(), job, "build", "-overlay", overlay, ".")
	if _, failed := errors.AsType[*Failure](err); !failed {
		t.Errorf("got %v, want the syntax error of the edited file", err)
	}
}

func TestBuild_NamesAFileOutsideTheRepositoryWithoutItsDirectory(t *testing.T) {
	job := newModule(t, map[string]string{"go.mod": "module m\n"})
	job.Dir = t.TempDir()
	writeFile(t, filepath.Join(job.Dir, "main.go"), "package main\nfunc main() { x() }\n")
	const want = "main.go:2:15: undefined: x"
	err := Build(t.Context(), job)
	if failure, failed := errors.AsType[*Failure](err); !failed || !slices.Contains(failure.Output, want) {
		t.Errorf("Build returned %#v, want a failure with the line %q", err, want)
	}
}

func TestCompile_DoesNotBlameTheStudentForAFailedDownload(t *testing.T) {
	t.Setenv("GOPROXY", "off")
	job := newModule(t, map[string]string{
		"go.mod": "module m\ngo 1.21\nrequire example.com/absent v1.0.0\n",
		"go.sum": "example.com/absent v1.0.0 h1:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n",
		"m.go":   "package m\nimport _ \"example.com/absent\"\n",
	})
	err := Compile(t.Context(), job, "build", ".")
	if _, failed := errors.AsType[*Failure](err); failed || err == nil || !strings.Contains(err.Error(), "go mod download") {
		t.Errorf("got %#v, want an error that is not the student's failure", err)
	}
}

func TestBuild_IgnoresAndNamesCopiesButKeepsTheStudentsOwnFiles(t *testing.T) {
	const program, method = "package main\nfunc main() { T{}.a(); T{}.b() }\n", "package main\nfunc (T) a() {}\n"
	job := newModule(t, map[string]string{
		"go.mod": "module m\n", "main.go": program, "a.go": method, "main_test.go": "package other\n", "._main.go": "\x00",
		"main 2.go":    "package main\ntype T struct{}\nfunc (T) b() {}\n", // only its name resembles a copy
		"a-LAPTOP.go":  method,
		"main (1).go":  program,
		"main copy.go": "", "main_test 2.go": "package other\nfunc",
	})
	var notes []string
	job.Dir, job.Notef = job.Root, func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	if err := Build(t.Context(), job); err != nil {
		t.Errorf("the build returned %#v, want success", err)
	}
	if len(notes) != 4 || !strings.Contains(notes[0], "a-LAPTOP.go") {
		t.Errorf("got the notes %q, want a note for each of the four copies", notes)
	}
}
