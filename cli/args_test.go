package cli

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	urfave "github.com/urfave/cli/v2"
)

// Flags are accepted before and after the arguments, and each flag keeps its value.
func TestInterspersed_PutsFlagsBeforeArguments(t *testing.T) {
	for _, tt := range []struct{ line, want string }{
		{"get NAME", "get -- NAME"},
		{"get NAME --json", "get --json -- NAME"},
		{"get --json NAME --stale", "get --json --stale -- NAME"},
		{"release NAME --token 7 --holder h", "release --token 7 --holder h -- NAME"},
		{"release --token=7 NAME --holder=h", "release --token=7 --holder=h -- NAME"},
		{"acquire NAME --value --json", "acquire --value --json -- NAME"}, // a value that looks like a flag
		{"acquire NAME --value -5 -ttl 3s", "acquire --value -5 -ttl 3s -- NAME"},
		{"acquire NAME --value -- --json", "acquire --value -- --json -- NAME"},
		{"acquire --value 007 --holder=08 NAME", "acquire --value 007 --holder=08 -- NAME"}, // only integers lose their zeros
		{"acquire --value= NAME", "acquire --value= -- NAME"},
		{"acquire --value=a=b NAME", "acquire --value=a=b -- NAME"},
		{"acquire --json=false NAME", "acquire --json=false -- NAME"},
		{"acquire --json -- --ttl 5s", "acquire --json -- --ttl 5s"}, // words after -- are not flags
		{"acquire a -- -b", "acquire -- a -b"},
		{"acquire - --json", "acquire --json -- -"},
		{"get NAME --nosuch x", "get --nosuch -- NAME x"},
		{"get NAME --help", "get --help"},
		{"get NAME -h --json", "get --help"},
		{"acquire --value -h NAME", "acquire --value -h -- NAME"},
		{"help get", "get --help"},
		{"--version", "--version"},
		{"nosuch NAME --json", "nosuch NAME --json"},
		{"get NAME --js --generate-bash-completion", "get NAME --js --generate-bash-completion"},
		{"exec job -- ./job --generate-bash-completion", "exec job --generate-bash-completion"},
		{"acquire -- --generate-bash-completion", "acquire --generate-bash-completion"},
		{"members --server A remove n3 --server B", "members remove --server A --server B -- n3"},
		{"members --cluster-id remove", "members --cluster-id remove"}, // a value that looks like a subcommand
		{"members --json remove n3 --help", "members --help remove"},
		{"fault --json cut -- --for=5s", "fault cut --json -- --for=5s"},
		{"snapshot --json inspect -- -file", "snapshot inspect --json -- -file"},
		{"members remove -- --json", "members remove -- --json"},
		{"register --json put NAME -- --token", "register put --json -- NAME --token"},
		{"fault --count 010 drop-reply", "fault drop-reply --count 10"},
		{"fault --for 5s list", "fault --for 5s list"}, // the library refuses the flag of another subcommand
		{"torture --seed 1 check DIR --black-box", "torture --seed 1 check --black-box -- DIR"},
		{"", ""},
	} {
		app := (&program{stdout: io.Discard, stderr: io.Discard}).app()
		got, err := interspersed(app, append([]string{"leasehold"}, strings.Fields(tt.line)...))
		if want := append([]string{"leasehold"}, strings.Fields(tt.want)...); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q becomes %q, %v; want %q", tt.line, got, err, want)
		}
	}
}

// forEachCommand calls visit with every command and subcommand, and with the flags of its parents.
func forEachCommand(visit func(path []string, c *urfave.Command, inherited []urfave.Flag)) {
	var walk func(above []string, commands []*urfave.Command, inherited []urfave.Flag)
	walk = func(above []string, commands []*urfave.Command, inherited []urfave.Flag) {
		for _, c := range commands {
			path := append(slices.Clone(above), c.Name)
			visit(path, c, inherited)
			walk(path, c.Subcommands, slices.Concat(inherited, c.Flags))
		}
	}
	walk(nil, (&program{stdout: io.Discard, stderr: io.Discard}).app().Commands, nil)
}

// received runs a command line without the action of the command at path. It returns the flags and the
// arguments that the action would receive, and the warnings.
func received(path, words []string) (input, warnings string, err error) {
	var stderr strings.Builder
	app := (&program{stdout: io.Discard, stderr: &stderr}).app()
	command := &urfave.Command{Subcommands: app.Commands}
	for _, name := range path {
		command = command.Command(name)
	}
	command.Action = func(c *urfave.Context) error {
		for _, name := range slices.Sorted(slices.Values(c.LocalFlagNames())) {
			input += fmt.Sprintf("--%s=%s ", name, c.String(name))
		}
		input += fmt.Sprint(c.Args().Slice())
		return nil
	}
	configure(command, path[:len(path)-1]...)
	args, err := interspersed(app, append([]string{"leasehold"}, words...))
	if err == nil {
		err = app.Run(args)
	}
	return input, stderr.String(), err
}

// spellings returns the ways to write a flag with a valid value.
func spellings(f urfave.Flag) [][]string {
	name, value := "--"+f.Names()[0], "1"
	if !takesValue(f) {
		return [][]string{{name}, {name + "=true"}}
	}
	set := flag.NewFlagSet("", flag.ContinueOnError)
	if cmp.Or(f.Apply(set), set.Set(f.Names()[0], value)) != nil {
		value = "1s"
	}
	return [][]string{{name, value}, {name + "=" + value}}
}

// The test visits every command, so that it also covers a command that is added later.
func TestFlags_CountWhereverTheyStand(t *testing.T) {
	t.Parallel()
	obeyed, reported := 0, 0
	forEachCommand(func(path []string, c *urfave.Command, inherited []urfave.Flag) {
		line := append(slices.Clone(path), "ARGUMENT")
		for _, f := range c.Flags {
			for _, words := range spellings(f) {
				want, _, _ := received(path, slices.Insert(slices.Clone(line), len(path), words...))
				for at := 1; at <= len(line); at++ {
					obeyed++
					moved := slices.Insert(slices.Clone(line), at, words...)
					got, warnings, err := received(path, moved)
					if got != want || !strings.HasPrefix(got, "--"+f.Names()[0]+"=") || warnings != "" || err != nil {
						t.Errorf("%q gives the command %q with the warnings %q and the error %v, want only the flag and its argument", moved, got, warnings, err)
					}
				}
			}
		}
		for _, f := range inherited {
			if findFlag(c, f.Names()[0]) != nil {
				continue
			}
			reported++
			words := slices.Insert(slices.Clone(line), len(path)-1, spellings(f)[0]...)
			if got, _, err := received(path, words); got != "" || err == nil || !strings.Contains(err.Error(), "no flag --"+f.Names()[0]) {
				t.Errorf("%q gives the command %q with the error %v, want a usage error that names the flag", words, got, err)
			}
		}
	})
	if obeyed == 0 || reported == 0 {
		t.Errorf("checked %d flags of commands and %d of their parents, want some of each", obeyed, reported)
	}
}

// If the last flag lacks its value, the flag must not take the lease name as its value.
func TestRun_FlagWithoutItsValue_IsAUsageError(t *testing.T) {
	run(t, unusedAddress(t), "acquire", "NAME", "--ttl").expect(t, exitUsage, "", "leasehold acquire: flag needs an argument: --ttl\n")
}

// urfave/cli has the built-in commands "help" and "h". They must not hide leases with these names.
func TestRun_LeaseMayHaveTheNameOfACommand(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, newFakeNode().ServeHTTP)
	for _, name := range []string{"help", "h", "get"} {
		run(t, server, "get", name).expect(t, exitDone, "name   "+name, "")
	}
}

func TestRun_Help_PrintsToStdoutAndSucceeds(t *testing.T) {
	for _, line := range []string{"--help", "help", "help acquire", "acquire --help", "acquire NAME --ttl 5s -h"} {
		run(t, unusedAddress(t), strings.Fields(line)...).expect(t, exitDone, "USAGE:", "")
	}
}

func TestRun_Completion_OffersCommandsAndFlags(t *testing.T) {
	savedArgs := os.Args // urfave/cli reads the word before the cursor from os.Args
	defer func() { os.Args = savedArgs }()

	os.Args = []string{"leasehold", completionFlag}
	run(t, unusedAddress(t), completionFlag).expect(t, exitDone, "acquire\n", "")

	os.Args = []string{"leasehold", "acquire", "--rec", completionFlag}
	run(t, unusedAddress(t), "acquire", "--rec", completionFlag).expect(t, exitDone, "--reclaim\n", "")
}

func TestRun_CompletionAfterDashes_RunsNothing(t *testing.T) {
	t.Parallel()
	node := newFakeNode()
	run(t, fakeServer(t, node.ServeHTTP), "acquire", "--", completionFlag).expect(t, exitDone, "", "")
	if node.held() != 0 {
		t.Error("a request for completions has acquired a lease")
	}
}

// The test visits every flag, so that it also covers an integer flag of a type that is added later.
func TestIntegerFlags_AreDecimalDespiteLeadingZeros(t *testing.T) {
	checked := 0
	forEachCommand(func(path []string, c *urfave.Command, _ []urfave.Flag) {
		for _, f := range c.Flags {
			if !strings.Contains(strings.ToLower(fmt.Sprintf("%T", f)), "int") {
				continue
			}
			checked++
			name := f.Names()[0]
			for text, want := range map[string]string{"010": "10", "08": "8", "00": "0", "0_10": "10", "100": "100", "0x10": "16", "0o10": "8"} {
				for _, words := range [][]string{{"--" + name, text}, {"-" + name + "=" + text}} {
					flags, _, _ := split(c, c.Name, words)
					set := flag.NewFlagSet("", flag.ContinueOnError)
					set.SetOutput(io.Discard)
					err := cmp.Or(f.Apply(set), set.Parse(flags))
					if got := set.Lookup(name).Value.String(); got != want || err != nil {
						t.Errorf("%q %q is %s with the error %v, want %s", path, words, got, err, want)
					}
				}
			}
		}
	})
	if checked == 0 {
		t.Error("no integer flag was found")
	}
}
