package plantedbug

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"leasehold/grading/exercise"
	"leasehold/internal/litter"
	"leasehold/internal/textfile"
)

// A working copy is a module named leasehold with a few of the repository's packages. An editor can
// navigate it, "go test" runs the student's own tests in it, and the tools of the surrounding
// modules skip it.
var (
	// editable lists the packages that the check takes from the working copy.
	editable = []string{"lease", "cluster/expiry"}
	// imported lists the packages that are in the working copy only so that it compiles.
	imported = []string{"faults", "faults/lab", "internal/strictjson", "internal/utf8text"}
)

const (
	seedFile        = "seed"
	explanationFile = "EXPLANATION.md"
)

const explanationTemplate = `# Explanation

Answer each question in a few sentences. Your instructor reads this file; the check does not.

1. Where was the bug, and how did you find it?
2. How did the bug cause the story that the check printed?
3. What harm could the bug do to a program that uses leasehold?
4. Why is your fix correct, even if the leader crashes?
`

// openCopy makes sure that job.Dir is a working copy of the requested seed. It creates the default
// directory if that is missing or empty, and never changes an existing copy.
func openCopy(job *exercise.Job) error {
	entries, err := os.ReadDir(job.Dir)
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return litter.Is(e.Name()) })
	if job.IsDefault && len(entries) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) {
		seed := job.Seed
		if !job.SeedGiven {
			seed = 1 + rand.Uint64N(9999)
		}
		if err := createCopy(job.Root, job.Dir, seed); err != nil {
			return fmt.Errorf("create the working copy: %w", err)
		}
		job.Notef("Created your working copy with the bug of seed %d. Edit the code in %s.", seed, job.ShortDir())
		job.Notef("This first check is expected to fail, and its story is your clue to the bug.")
		return nil
	}
	seed, err := readSeed(job.Dir)
	if err != nil {
		return &exercise.Failure{Explanation: fmt.Sprintf("%s is not a working copy of this exercise: %v. "+
			"A working copy is the whole directory that \"make exercise N=4\" creates.", job.ShortDir(), err)}
	}
	if job.SeedGiven && job.Seed != seed {
		return fmt.Errorf("the working copy has the bug of seed %d, not of seed %d; omit the seed to continue, "+
			"or move or delete %s to start over", seed, job.Seed, job.ShortDir())
	}
	job.Notef("Your working copy has the seed %d.", seed)
	return nil
}

// remindOfExplanation prints a reminder if the student has not answered the questions yet.
func remindOfExplanation(job *exercise.Job) {
	text, err := os.ReadFile(filepath.Join(job.Dir, explanationFile))
	if err != nil || string(plain(text)) == explanationTemplate {
		job.Notef("Before you hand in your work, answer the four questions in %s.", filepath.Join(job.ShortDir(), explanationFile))
	}
}

func readSeed(dir string) (uint64, error) {
	text, err := os.ReadFile(filepath.Join(dir, seedFile))
	if err != nil {
		return 0, errors.New("it has no readable file named seed")
	}
	seed, err := strconv.ParseUint(string(bytes.TrimSpace(plain(text))), 10, 64)
	if err != nil {
		return 0, errors.New("its file seed does not contain a number")
	}
	return seed, nil
}

// plain undoes what an editor on Windows may change in a file: its encoding and its line endings.
func plain(text []byte) []byte {
	return bytes.ReplaceAll(textfile.Decode(text), []byte("\r\n"), []byte("\n"))
}

// createCopy writes a working copy next to dir and then renames it, so that an interrupted command
// leaves no partial copy.
func createCopy(root, dir string, seed uint64) error {
	files, err := freshCopy(root, seed)
	if err != nil {
		return err
	}
	parent, err := os.MkdirTemp(filepath.Dir(dir), ".creating-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(parent)
	partial := filepath.Join(parent, "go")
	if err := writeFiles(partial, files); err != nil {
		return err
	}
	if err := os.Remove(dir); err == nil || errors.Is(err, fs.ErrNotExist) {
		return os.Rename(partial, dir)
	}
	// The directory contains litter such as .DS_Store, which stays.
	entries, err := os.ReadDir(partial)
	for _, entry := range entries {
		err = errors.Join(err, os.Rename(filepath.Join(partial, entry.Name()), filepath.Join(dir, entry.Name())))
	}
	return err
}

// freshCopy returns the contents of a new working copy by their paths.
func freshCopy(root string, seed uint64) (map[string][]byte, error) {
	names, _, err := sourcesOf(root, slices.Concat(editable, imported))
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{seedFile: fmt.Appendln(nil, seed), explanationFile: []byte(explanationTemplate)}
	for _, name := range append(names, "go.mod", "go.sum") {
		if files[name], err = os.ReadFile(filepath.Join(root, name)); err != nil {
			return nil, err
		}
	}
	for _, e := range bugOf(seed) {
		edited, ok := e.apply(files[e.file])
		if !ok {
			return nil, fmt.Errorf("the bug cannot be planted, because the repository's own code was changed; set your changes aside with "+
				"\"git stash push %s\", run this command again, and get them back with \"git stash pop\"", strings.Join(editable, " "))
		}
		files[e.file] = edited
	}
	return files, nil
}

// copyAsEdited copies the editable packages, as if a student had saved every file a minute ago. The go command
// must then write to its cache, which it skips for files that it has seen or that are only seconds old.
func copyAsEdited(root, dir string) error {
	names, _, err := sourcesOf(root, editable)
	if err != nil {
		return err
	}
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return err
		}
		if err := writeFiles(dir, map[string][]byte{name: text}); err != nil {
			return err
		}
		if err := os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Now().Add(-time.Minute)); err != nil {
			return err
		}
	}
	return nil
}

func writeFiles(dir string, files map[string][]byte) error {
	for name, text := range files {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(file, text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// sourcesOf is [exercise.GoSources] for some packages below dir. The names include the package.
func sourcesOf(dir string, packages []string) (names, copies []string, err error) {
	for _, pkg := range packages {
		sources, copied, err := exercise.GoSources(filepath.Join(dir, pkg))
		if err != nil {
			return nil, nil, err
		}
		for _, name := range sources {
			names = append(names, path.Join(pkg, name))
		}
		for _, name := range copied {
			copies = append(copies, path.Join(pkg, name))
		}
	}
	return names, copies, nil
}

func overlayFile(job *exercise.Job) string { return filepath.Join(job.Scratch, "overlay.json") }

// writeOverlay makes the go command see the student's sources of the editable packages instead of
// the repository's sources.
func writeOverlay(job *exercise.Job) error {
	originals, copiesOfOriginals, err := sourcesOf(job.Root, editable)
	if err != nil {
		return err
	}
	edited, copies, err := sourcesOf(job.Dir, editable)
	if err != nil {
		return &exercise.Failure{Explanation: fmt.Sprintf("The working copy is incomplete: %v.", err)}
	}
	job.NoteCopies(copies)
	replace := make(map[string]string)
	for _, name := range slices.Concat(originals, copiesOfOriginals) {
		replace[filepath.Join(job.Root, name)] = "" // hides the file
	}
	for _, name := range edited {
		replace[filepath.Join(job.Root, name)] = filepath.Join(job.Dir, name)
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	return os.WriteFile(overlayFile(job), text, 0o600)
}

// changes lists the Go files that the student has changed or added, divided by whether the check
// uses them. It only improves an explanation, so it skips what it cannot read.
func changes(job *exercise.Job) (used, ignored []string) {
	seed, _ := readSeed(job.Dir)
	fresh, err := freshCopy(job.Root, seed)
	if err != nil {
		return nil, nil
	}
	edited, _, _ := sourcesOf(job.Dir, editable)
	dir := os.DirFS(job.Dir)
	_ = fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || !exercise.IsGoFile(entry.Name()) {
			return nil
		}
		text, err := fs.ReadFile(dir, name)
		switch {
		case err != nil || bytes.Equal(plain(text), plain(fresh[name])):
		case slices.Contains(edited, name):
			used = append(used, name)
		default:
			ignored = append(ignored, name)
		}
		return nil
	})
	return used, ignored
}
