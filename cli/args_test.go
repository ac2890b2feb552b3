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
		{"", ""},
	} {
		app := (&program{stdout: io.Discard, stderr: io.Discard}).app()
		got, err := interspersed(app, append([]string{"leasehold"}, strings.Fields(tt.line)...))
		if want := append([]string{"leasehold"}, strings.Fields(tt.want)...); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q becomes %q, %v; want %q", tt.line, got, err, want)
		}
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

// The test visits every flag, so that it also covers an integer flag of a type that is added later.
func TestIntegerFlags_AreDecimalDespiteLeadingZeros(t *testing.T) {
	checked := 0
	var visit func(path []string, commands []*urfave.Command)
	visit = func(path []string, commands []*urfave.Command) {
		for _, c := range commands {
			path := append(slices.Clone(path), c.Name)
			visit(path, c.Subcommands)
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
		}
	}
	visit(nil, (&program{stdout: io.Discard, stderr: io.Discard}).app().Commands)
	if checked == 0 {
		t.Error("no integer flag was found")
	}
}
