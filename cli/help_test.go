package cli

import (
	"io"
	"slices"
	"strings"
	"testing"

	urfave "github.com/urfave/cli/v2"
)

// helpOf runs a command line that asks for help, and returns the help.
func helpOf(t *testing.T, args ...string) string {
	t.Helper()
	var stdout, stderr strings.Builder
	noEnvironment := func(string) string { return "" }
	code := Run(t.Context(), append([]string{"leasehold"}, args...), &stdout, &stderr, noEnvironment)
	if code != exitDone || stdout.Len() == 0 {
		t.Errorf("%q exited with %d and printed %q and %q, want the help and exit code 0", args, code, &stdout, &stderr)
	}
	return stdout.String()
}

// commandPaths returns the words that select each of the commands and each of their subcommands.
func commandPaths(commands []*urfave.Command) (paths [][]string) {
	for _, c := range commands {
		paths = append(paths, []string{c.Name})
		for _, below := range commandPaths(c.Subcommands) {
			paths = append(paths, append([]string{c.Name}, below...))
		}
	}
	return paths
}

func TestHelp_IsTheSameBeforeAndAfterEveryCommand(t *testing.T) {
	t.Parallel()
	paths := commandPaths((&program{stdout: io.Discard, stderr: io.Discard}).app().Commands)
	paths = append(paths, nil, []string{"cluster", "start"}) // the program itself, and a command of clusterctl
	for _, path := range paths {
		want := helpOf(t, append(slices.Clone(path), "--help")...)
		for _, word := range []string{"help", "h", "--help", "-h"} {
			args := append([]string{word}, path...)
			if got := helpOf(t, args...); got != want {
				t.Errorf("%q printed:\n%s\nwant the same as with --help at the end:\n%s", args, got, want)
			}
		}
	}
}

func TestHelp_RefusesFlagsBeforeTheCommand(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]int{
		"help --bogus get":            exitError,
		"h --version cluster":         exitError,
		"help --bogus members remove": exitError,
		"--help --bogus get":          exitUsage,
		"help -- --bogus get":         exitUsage,
		"help -- get":                 exitDone,
		"help get --bogus":            exitDone,
	} {
		if got := run(t, "", strings.Fields(line)...); got.code != want {
			t.Errorf("%q exited with %d, want %d", line, got.code, want)
		}
	}
}

func TestHelp_DoesNotRunTheCommand(t *testing.T) {
	t.Parallel()
	got := helpOf(t, "help", "exec", "jobs/a", "--", "true")
	if want := helpOf(t, "exec", "--help"); got != want {
		t.Errorf("help with a complete exec command printed:\n%s\nwant:\n%s", got, want)
	}
}

func TestHelp_OpensWithValidExamplesAndListsEveryCommand(t *testing.T) {
	t.Parallel()
	opening, rest, _ := strings.Cut(helpOf(t, "--help"), "\nUSAGE:\n")
	_, examples, _ := strings.Cut(strings.TrimSpace(opening), "\nEXAMPLES:\n")
	if examples == "" {
		t.Errorf("the help opens with %q, want examples", opening)
	}
	for line := range strings.Lines(examples) {
		example, _, _ := strings.Cut(line, "#")
		if err := checkCommand(strings.Fields(example)); err != nil {
			t.Errorf("the example %q is invalid: %v", example, err)
		}
	}
	for _, c := range (&program{stdout: io.Discard, stderr: io.Discard}).app().Commands {
		if !c.Hidden && !strings.Contains(rest, "\n     "+c.Name+" ") {
			t.Errorf("the help does not list %s; add the command to a group in program.commands", c.Name)
		}
	}
}
