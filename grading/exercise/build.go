package exercise

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"leasehold/internal/process"
	"leasehold/internal/story"
)

// Build finds the student's program in job.Dir, compiles it if necessary, and sets job.Command and
// job.Control. The program is an executable file named run, or else the Go files, or else main.py.
func Build(ctx context.Context, job *Job) error {
	sources, copies, err := GoSources(job.Dir)
	if err != nil {
		return err
	}
	for i, name := range sources {
		sources[i] = filepath.Join(job.Dir, name)
	}
	entries, _ := os.ReadDir(job.Dir) // GoSources has just read it
	has := func(name string) bool {
		return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == name })
	}
	switch {
	case has("run"):
		job.Command = []string{filepath.Join(job.Dir, "run")}
		if err := checkExecutable(job.Command[0]); err != nil {
			return err
		}
		job.Control = writeData // the language is unknown
		return nil
	case len(sources) > 0:
		job.NoteCopies(copies)
		return buildGo(ctx, job, sources)
	case has("main.py"):
		python, err := exec.LookPath("python3")
		if err != nil {
			return errors.New("python3 is not installed; a solution in Python needs version 3.9 or later")
		}
		// -B leaves no __pycache__ in the student's directory, and -u shows output before a crash.
		job.Command = []string{python, "-B", "-u", filepath.Join(job.Dir, "main.py")}
		job.Control = runProgram(pythonProgram, job.Dir)
		return nil
	}
	return &Failure{Explanation: "There is no program in " + job.Dir + ". The directory must contain Go files, main.py, or an executable file named run."}
}

// checkExecutable explains the mistakes for which the system would only report "no such file" or
// "exec format error".
func checkExecutable(file string) error {
	if _, err := exec.LookPath(file); err != nil {
		if info, statErr := os.Stat(file); statErr == nil && info.Mode().IsRegular() && info.Mode()&0o100 != 0 {
			return fmt.Errorf("this machine does not allow the check to execute the file run: %w", err)
		}
		return &Failure{Explanation: "The file run is not executable. Make it executable with: chmod +x run"}
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	start, err := io.ReadAll(io.LimitReader(f, 256))
	if err != nil || bytes.Contains(start, []byte{0}) { // a compiled program contains zero bytes
		return err
	}
	if line, _, _ := strings.Cut(string(start), "\n"); !strings.HasPrefix(line, "#!") || strings.HasSuffix(line, "\r") {
		return &Failure{Explanation: "The script run must begin with a line such as #!/bin/sh. " +
			"Save it with Unix line endings (LF) and without a byte-order mark."}
	}
	return nil
}

// buildGo compiles the files in the module of the repository, so that they can import the libraries
// that leasehold uses, wherever they are stored.
func buildGo(ctx context.Context, job *Job, sources []string) error {
	control := goProgram
	for _, source := range sources {
		file, err := parser.ParseFile(token.NewFileSet(), source, nil, parser.ImportsOnly)
		if err != nil {
			continue // the compiler explains it
		}
		for _, spec := range file.Imports {
			path := strings.Trim(spec.Path.Value, "\"`")
			if path == "github.com/hashicorp/raft-boltdb/v2" {
				control = raftProgram
			}
			if strings.HasPrefix(path, "leasehold/") {
				return &Failure{Explanation: fmt.Sprintf("%s imports %s. The exercise is to write that code yourself, "+
					"so a solution must not import leasehold's packages.", filepath.Base(source), path)}
			}
		}
	}
	job.Command = []string{filepath.Join(job.Scratch, "solution")}
	job.Control = runProgram(control, job.Dir)
	return Compile(ctx, job, append([]string{"build", "-trimpath", "-buildvcs=false", "-o", job.Command[0]}, sources...)...)
}

// Compile runs the go command in the repository, and returns a [*Failure] with the compiler's
// messages if the command fails.
func Compile(ctx context.Context, job *Job, args ...string) error {
	output, ok, err := runGo(ctx, job, args)
	if err == nil && !ok {
		// The second attempt downloads only the modules that are still missing. It also finds compiled
		// packages in the cache, as a control would, and so needs less memory and disk space.
		output, ok, err = runGo(ctx, job, args)
	}
	switch {
	case err != nil || ok:
		return err
	case slices.ContainsFunc(output, isDownload):
		return fmt.Errorf("a Go module could not be downloaded (%s); with a network connection, run \"go mod download\" in %s",
			story.OneLine(output[len(output)-1]), job.Root)
	}
	return &Failure{Explanation: "Your code does not compile.", Output: trimDirectory(job, output[max(len(output)-20, 0):])}
}

// trimDirectory removes job.Dir from the compiler's messages if it is outside the repository. The report
// shortens long lines, so a long path would hide the error. The go command may print a relative path.
func trimDirectory(job *Job, messages []string) []string {
	relative, err := filepath.Rel(job.Root, job.Dir)
	if err != nil || filepath.IsLocal(relative) {
		return messages
	}
	for i, message := range messages {
		message = strings.TrimPrefix(message, job.Dir+string(filepath.Separator))
		messages[i] = strings.TrimPrefix(message, relative+string(filepath.Separator))
	}
	return messages
}

func isDownload(line string) bool { return strings.HasPrefix(line, "go: downloading ") }

func runGo(ctx context.Context, job *Job, args []string) (output []string, ok bool, err error) {
	cmd := exec.Command("go", args...)
	// Without PWD, the go command resolves the symbolic links in job.Root, and then silently ignores
	// an overlay whose paths contain them. An interrupted build leaves its files in GOTMPDIR.
	cmd.Dir, cmd.Env = job.Root, append(os.Environ(), "PWD="+job.Root, "GOTMPDIR="+job.Scratch)
	p, err := process.Start(cmd)
	if err != nil {
		return nil, false, fmt.Errorf("start the Go compiler: %w", err)
	}
	p.Wait(ctx)
	return p.Output(100), p.State().Success(), nil
}

// Cmd returns the command that runs the student's program with these arguments.
func (job *Job) Cmd(args ...string) *exec.Cmd {
	cmd := exec.Command(job.Command[0], slices.Concat(job.Command[1:], args)...)
	cmd.Dir, cmd.Env = job.Dir, process.Environment()
	return cmd
}
