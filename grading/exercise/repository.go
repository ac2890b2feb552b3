package exercise

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// Directories of the repository: the skeletons that students edit, and the results of their checks.
const (
	WorkDir    = "examples/exercises"
	ResultsDir = "data/exercises"
)

// FindRoot returns the root of the leasehold repository that contains one of the paths. The paths
// must be absolute, and the first match wins.
func FindRoot(paths ...string) (string, error) {
	for _, dir := range paths {
		for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			// A submission also has the directory of the exercises, but no go.mod.
			if exists(filepath.Join(dir, WorkDir)) && exists(filepath.Join(dir, "go.mod")) {
				return dir, nil
			}
		}
	}
	return "", errors.New("the exercises need the leasehold repository; change to its directory and run the command again")
}

// ShortDir returns job.Dir for a message: relative to the repository if it lies there.
func (job *Job) ShortDir() string {
	return strings.TrimPrefix(job.Dir, job.Root+string(filepath.Separator))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
