package exercise

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"leasehold/internal/process"
	"leasehold/internal/story"
)

// A Control builds and starts a program that is known to be right, in the same way as the solution. If it
// returns an error, the machine is at fault. Its job has a new, empty directory as both Dir and Scratch.
// The stage is the one that has not passed, or zero if the solution could not be prepared.
type Control func(context.Context, *Job, Stage) error

// confirm returns the outcome of a step, unless the machine may have caused it and the control fails too.
// The solution's data is still in job.Scratch, so a disk that was too full for that data is still full.
func confirm(ctx context.Context, job *Job, stage Stage, outcome error) error {
	failure, failed := errors.AsType[*Failure](outcome)
	_, inconclusive := errors.AsType[Inconclusive](outcome)
	isInDoubt := inconclusive || failed && !failure.Proven
	if !isInDoubt || job.Control == nil {
		return outcome
	}
	err := runWithin(ctx, prepareLimit, stage.runControl, job)
	if err == nil || ctx.Err() != nil {
		return cmp.Or(context.Cause(ctx), outcome)
	}
	if failed && len(failure.Output) > 0 {
		job.Notef("This machine may have caused the following output:")
		for _, line := range failure.Output {
			job.Notef("  %s", story.OneLine(line))
		}
	}
	return fmt.Errorf("a program that is known to be right also fails on this machine: %s", causeOf(err))
}

func (s Stage) runControl(ctx context.Context, job *Job) error {
	if len(job.Command) > 0 && filepath.Dir(job.Command[0]) == job.Scratch {
		_ = os.Remove(job.Command[0]) // makes room for the control's binary; a failed build has left none
	}
	removeOversizedFiles(job.Scratch)
	dir, err := os.MkdirTemp(job.Scratch, "control")
	if err != nil {
		return err
	}
	own := *job
	own.Dir, own.Scratch = dir, dir
	own.IsDefault, own.Notef = false, func(string, ...any) {}
	return job.Control(ctx, &own, s)
}

// removeOversizedFiles frees the space that an endless write loop has filled, so that the control does not
// blame the machine for it. Smaller files stay, because a correct solution may have needed their space.
func removeOversizedFiles(dir string) {
	const maxFileSize = 256 << 20 // far more than a correct solution needs, even with a preallocated log
	_ = filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err == nil && info.Size() > maxFileSize {
			_ = os.Remove(path) // if the file stays, the result is at worst inconclusive
		}
		return nil
	})
}

// causeOf prefers the output of a failure to its explanation, which is addressed to a student.
func causeOf(err error) string {
	if f, ok := errors.AsType[*Failure](err); ok && len(f.Output) > 0 {
		text := strings.Join(f.Output[:min(len(f.Output), 5)], " ")
		return strings.Join(strings.Fields(text), " ")
	}
	return err.Error()
}

// runProgram returns a control that builds and runs the program with these files. The program runs in
// the solution's directory, because tools such as pyenv choose the interpreter by the working directory.
func runProgram(files map[string]string, workDir string) Control {
	return func(ctx context.Context, job *Job, stage Stage) error {
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(job.Dir, name), []byte(text), 0o600); err != nil {
				return err
			}
		}
		if err := Build(ctx, job); err != nil {
			return err
		}
		cmd := job.Cmd(job.Scratch)
		cmd.Dir = workDir
		p, err := process.Start(cmd)
		if err != nil {
			return err
		}
		if p.Wait(ctx); !p.State().Success() {
			return &Failure{Explanation: p.State().String(), Output: p.Output(100)}
		}
		return writeData(ctx, job, stage)
	}
}

// writeData is a control that writes more data than a correct solution writes at a time.
func writeData(_ context.Context, job *Job, _ Stage) error {
	return os.WriteFile(filepath.Join(job.Scratch, "data"), make([]byte, 4<<20), 0o600)
}

// These programs use the same libraries as the skeletons. The skeletons themselves cannot serve as
// controls, because students edit them.
var (
	goProgram     = map[string]string{"main.go": goMain}
	raftProgram   = map[string]string{"main.go": goMain, "store.go": raftStore}
	pythonProgram = map[string]string{"main.py": "import libraries", "libraries.py": pythonLibraries}
)

const goMain = `package main

import (
	"log"
	"net/http"
	"net/http/httptest"
)

func main() {
	if _, err := http.Get(httptest.NewServer(http.NotFoundHandler()).URL); err != nil {
		log.Fatal(err)
	}
}
`

const raftStore = `package main

import (
	"log"
	"os"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

func init() {
	if _, err := raftboltdb.NewBoltStore(os.Args[1] + "/raft.db"); err != nil {
		log.Fatal("open raft.db: ", err)
	}
}
`

const pythonLibraries = `import os, sys

# PYTHONPATH may add the working directory, in which a file of the solution could hide a library.
sys.path = [entry for entry in sys.path if os.path.realpath(entry) != os.getcwd()]

try:
    import dataclasses, http.client, http.server, json, secrets, tempfile, threading
    from typing import Literal
except ImportError as error:
    sys.exit(f"python3 is version {sys.version.split()[0]}: {error}; install a complete Python 3.9 or later")
`
