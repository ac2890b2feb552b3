//go:build unix

package control

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// newScript returns a Script that runs shell commands in a new directory, and that directory. The
// directory contains the named pipe "pipe".
func newScript(t *testing.T, commands string) (*Script, string) {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "my script")
	// A child process writes the file. If a concurrent fork inherited a descriptor of the file,
	// executing the file would fail with ETXTBSY.
	write := exec.Command("sh", "-c", `printf %s "$1" >"$0" && chmod +x "$0" && mkfifo pipe`, path, "#!/bin/sh\ncd \"${0%/*}\"\n"+commands)
	write.Dir = dir
	if out, err := write.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return New(path), dir
}

func ignore(time.Time, bool) {}

// within returns the result of f, which must not take longer than a minute.
func within[T any](t *testing.T, f func() T) (result T) {
	t.Helper()
	done := make(chan T, 1)
	go func() { done <- f() }()
	select {
	case result = <-done:
	case <-time.After(time.Minute):
		t.Error("still waiting after a minute")
	}
	return result
}

func run(t *testing.T, s *Script, action, node string) Result {
	t.Helper()
	done, err := s.Begin(t.Context(), action, node, ignore)
	if err != nil {
		return Result{Err: err}
	}
	return within(t, func() Result { return <-done })
}

// release lets a script continue that is reading from its named pipe.
func release(t *testing.T, dir string) {
	t.Helper()
	if err := within(t, func() error { return os.WriteFile(filepath.Join(dir, "pipe"), []byte("\n"), 0) }); err != nil {
		t.Error(err)
	}
}

func TestIsPlainID(t *testing.T) {
	for id, want := range map[string]bool{"n1": true, "3a": true, "a-3": true, "leader": false, "3": false, "10": false, "-f": false, "": false} {
		if got := IsPlainID(id); got != want {
			t.Errorf("IsPlainID(%q) = %v, want %v", id, got, want)
		}
	}
}

func TestScript_PassesArgumentsUnchangedAndLimitsAPause(t *testing.T) {
	s, _ := newScript(t, `printf '<%s>' "$@"; printf '\npaused\n'`)
	for action, want := range map[string]string{Kill: "<control><kill><a $HOME *>", Pause: "<control><pause><a $HOME *><600>"} {
		if got := run(t, s, action, "a $HOME *"); got != (Result{State: "paused", Output: want}) {
			t.Errorf("got %+v, want the output %s", got, want)
		}
	}
}

func TestScript_ReportsFailures(t *testing.T) {
	for commands, want := range map[string]string{
		"echo n1 is not running >&2; exit 1": "control failed: n1 is not running",
		"echo running; exit 1":               "control failed: running",
		"exit 3":                             "exit status 3",
		"echo hello":                         `does not end with the state of the node: "hello"`,
		"while :; do printf '%9999s'; done":  "wrote more than",
	} {
		s, _ := newScript(t, commands)
		succeeded := true
		done, err := s.Begin(t.Context(), Kill, "n1", func(_ time.Time, success bool) { succeeded = success })
		if err != nil {
			t.Fatal(err)
		}
		r := within(t, func() Result { return <-done })
		if !errors.Is(r.Err, ErrFailed) || !strings.Contains(r.Err.Error(), want) || succeeded {
			t.Errorf("%s: got %v and success %v, want an error with %q", commands, r.Err, succeeded, want)
		}
	}
	if r := run(t, New(filepath.Join(t.TempDir(), "deleted")), Kill, "n1"); !errors.Is(r.Err, os.ErrNotExist) {
		t.Errorf("a missing script: got %+v", r)
	}
}

func TestScript_KeepsOnlyTheEndOfTheOutput(t *testing.T) {
	s, _ := newScript(t, `printf 'first%099999d\377last\ndead\n' 0`)
	r := run(t, s, Kill, "n1")
	if r.Err != nil || r.State != "dead" || len(r.Output) > keptOutput || !strings.HasSuffix(r.Output, "000\uFFFDlast") {
		t.Errorf("got %+v, want the state dead and only the end of the output", r)
	}
}

func TestScript_KillsAScriptAtTheTimeLimit(t *testing.T) {
	s, _ := newScript(t, `[ "$2" = status ] || cat pipe; echo running`)
	s.limit = 50 * time.Millisecond
	if r := run(t, s, Start, "n1"); r.Err == nil || !strings.Contains(r.Err.Error(), "did not finish within 50ms") {
		t.Errorf("got %+v, want an error about the time limit", r)
	}
	s.limit = timeLimit
	if r := run(t, s, Status, "n1"); r.Err != nil {
		t.Errorf("the next command failed: %v", r.Err)
	}
}

func TestScript_DoesNotWaitForBackgroundProcesses(t *testing.T) {
	s, dir := newScript(t, `cat pipe & echo running`)
	if r := run(t, s, Start, "n1"); r.Err != nil {
		t.Error(r.Err)
	}
	release(t, dir) // succeeds only if the background process is still alive
}

func TestScript_InheritsNeitherProcessGroupNorDescriptors(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	// Like a descriptor from a parent process, the duplicate stays open in child processes.
	inherited, err := syscall.Dup(int(w.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	w.Close()
	s, dir := newScript(t, `cat pipe & echo $!; echo running`)
	result := run(t, s, Start, "n1")
	defer release(t, dir)
	var pid int
	if _, err := fmt.Sscan(result.Output, &pid); err != nil {
		t.Fatalf("%+v: %v", result, err)
	}
	if group, err := syscall.Getpgid(pid); err != nil || group == syscall.Getpgrp() {
		t.Errorf("the script's process group is %d (%v), want a different group from ours, %d", group, err, syscall.Getpgrp())
	}
	syscall.Close(inherited)
	if err := within(t, func() error { _, err := r.Read(make([]byte, 1)); return err }); err != io.EOF {
		t.Errorf("got %v, want the end of a pipe that has no writer left", err)
	}
}

func TestScript_RunsOneCommandAtATime(t *testing.T) {
	s, _ := newScript(t, `mkdir busy && ls >/dev/null && rmdir busy && echo running`)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if r := run(t, s, Status, "n1"); r.Err != nil {
				t.Error(r.Err)
			}
		})
	}
	all.Wait()
}

func TestScript_CancellationEndsOnlyTheWait(t *testing.T) {
	s, dir := newScript(t, `read -r line <pipe; echo dead`)
	ctx, cancel := context.WithCancel(t.Context())
	done, err := s.Begin(ctx, Kill, "n1", ignore)
	cancel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Begin(ctx, Kill, "n2", ignore); !errors.Is(err, context.Canceled) {
		t.Errorf("the waiting command: got %v, want it canceled", err)
	}
	release(t, dir)
	if r := within(t, func() Result { return <-done }); r.State != "dead" {
		t.Errorf("the running command: got %+v, want the state dead", r)
	}
}

func TestScript_WaitsForItsTurnForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New("never run")
		s.turn <- struct{}{}
		began := time.Now()
		if _, err := s.Begin(t.Context(), Kill, "n1", ignore); !errors.Is(err, ErrFailed) || time.Since(began) != timeLimit {
			t.Errorf("Begin returned %v after %v, want ErrFailed after %v", err, time.Since(began), timeLimit)
		}
	})
}
