package raftpuzzles

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"leasehold/grading/exercise"
	"leasehold/internal/process"
)

func TestPerform_GivesNoVerdictIfANodeEndsByItself(t *testing.T) {
	if !process.Supported {
		t.Skip("the exercises need a Unix system")
	}
	dir := t.TempDir()
	program := filepath.Join(dir, "leasehold")
	const allAreDead = "#!/bin/sh\necho header; for n in 1 2 3 4 5; do echo n$n address dead; done\n"
	if err := errors.Join(
		os.WriteFile(program, []byte(allAreDead), 0o700),
		os.WriteFile(filepath.Join(dir, "n1.log"), []byte("started\nthe disk is full\n"), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	for verb, isExpected := range map[string]bool{"kill": true, "stop": true, "heal": false, "restart": false} {
		r := &replay{ctx: t.Context(), job: &exercise.Job{Program: program}, dir: dir, history: make(history, 1)}
		r.history[0].nodes[0].process = running
		_, err := r.perform(command{args: []string{"cluster", verb}})
		if isExpected && err != nil {
			t.Errorf("n1 is dead after %s: got %v, want no error", verb, err)
		}
		if !isExpected && (err == nil || !strings.HasSuffix(err.Error(), ": the disk is full")) {
			t.Errorf("n1 is dead after %s: got %v, want the last line of its log", verb, err)
		}
	}
}
