package grade

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"leasehold/grading/exercise"
	"leasehold/internal/litter"
)

// A submission may be the archive of `make submission`, a copy of the student's whole repository, or
// a copy of data/labs. These lists say where each of them keeps its parts.
var (
	labDirs            = []string{"labs", "data/labs", "."}
	exerciseResultDirs = []string{"exercises", exercise.ResultsDir}
	solutionDirs       = []string{"exercises", exercise.WorkDir}
)

// submission is the directory of one student. The paths that its methods return are relative to it.
type submission struct {
	student  string
	dir      string
	readFile func(name string) ([]byte, error)
}

// openSubmission sets the student's name even if it returns an error.
func openSubmission(dir string, readFile func(string) ([]byte, error)) (submission, error) {
	sub := submission{student: filepath.Base(dir), readFile: readFile}
	var err error
	if sub.dir, err = filepath.Abs(dir); err != nil {
		return sub, err
	}
	sub.student = filepath.Base(sub.dir) // resolves "." to the directory's name
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return sub, errors.New("not a directory; extract an archive before you grade it")
	}
	if _, err := os.ReadDir(dir); err != nil {
		return sub, err
	}
	for name := sub.wrapped(); name != ""; name = sub.wrapped() {
		sub.dir = sub.path(name)
	}
	return sub, nil
}

// wrapped returns the name of the only entry, if that is a directory but not a part of a submission.
// Packing and extracting an archive each may add such a directory.
func (sub submission) wrapped() string {
	// The archive of `make submission` is recognized by its content, because a student may choose any name.
	if all, _ := os.ReadDir(sub.dir); len(all) == 1 && all[0].IsDir() {
		if _, err := os.Stat(filepath.Join(sub.dir, all[0].Name(), "labs")); err == nil {
			return all[0].Name()
		}
	}
	all := sub.list(".")
	if len(all) == 1 && all[0].IsDir() && !slices.Contains([]string{"labs", "data", "exercises", "examples"}, all[0].Name()) {
		return all[0].Name()
	}
	return ""
}

func (sub submission) path(name string) string { return filepath.Join(sub.dir, name) }

// list returns the entries of a directory, without what archives, desktops and editors add.
// Every part of a submission is optional, so a missing directory is empty.
func (sub submission) list(dir string) []fs.DirEntry {
	entries, _ := os.ReadDir(sub.path(dir))
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return litter.Is(e.Name()) || strings.ContainsAny(e.Name()[:1], "._") })
}

// isCopy reports whether a result file or a directory is named like a copy of another one beside it.
func (sub submission) isCopy(name string) bool {
	dir, base := filepath.Split(name)
	extension := ""
	if strings.HasSuffix(base, ".json") {
		extension = ".json"
	}
	for end := 1; end < len(base); end++ {
		if original := base[:end] + extension; litter.IsCopy(base, original) {
			if _, err := os.Stat(sub.path(dir + original)); err == nil {
				return true
			}
		}
	}
	return false
}

// ownResultName matches the start of the names that labs and exercises give their results. A student may
// have renamed a result with any other name, so two such files may be different results.
var ownResultName = regexp.MustCompile(`^[0-9]+-[a-z]`)

// jsonFiles returns the result files in the directories, and adds the copies of such files to s.
func (sub submission) jsonFiles(s *Student, dirs []string) []string {
	var files []string
	for _, dir := range dirs {
		entries := sub.list(dir)
		// The first result of a lab counts. Without the extension, an original sorts before its copies.
		stem := func(e fs.DirEntry) string { return strings.TrimSuffix(e.Name(), ".json") }
		slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(stem(a), stem(b)) })
		for _, entry := range entries {
			switch file := filepath.Join(dir, entry.Name()); {
			case !strings.HasSuffix(file, ".json"):
			case ownResultName.MatchString(entry.Name()) && sub.isCopy(file):
				s.Copies = append(s.Copies, file)
			default:
				files = append(files, file)
			}
		}
	}
	return files
}

// solutions returns the directories with the code of an exercise, one for each language. It adds
// the copies of such directories to s.
func (sub submission) solutions(s *Student, name string) []string {
	var dirs []string
	for _, parent := range solutionDirs {
		for _, entry := range sub.list(filepath.Join(parent, name)) {
			switch dir := filepath.Join(parent, name, entry.Name()); {
			case !entry.IsDir():
			case sub.isCopy(dir):
				s.Copies = append(s.Copies, dir)
			default:
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}

// checkLinks refuses a directory if it or one of its files is a link to something outside the submission,
// such as the work of another student or a file of the instructor.
func (sub submission) checkLinks(dir string) error {
	root, err := os.OpenRoot(sub.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	entries, err := fs.ReadDir(root.FS(), filepath.ToSlash(dir))
	for _, entry := range entries {
		if _, err := root.Stat(filepath.Join(dir, entry.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return err
}

func (sub submission) readJSON(file string, v any) error {
	// Reading a named pipe would block the whole class.
	if info, err := os.Stat(sub.path(file)); err == nil && !info.Mode().IsRegular() {
		return errors.New("not a regular file")
	}
	text, err := sub.readFile(sub.path(file))
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("invalid result file: %w", err)
	}
	return nil
}
