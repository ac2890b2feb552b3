package cli

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	urfave "github.com/urfave/cli/v2"
)

// This test covers the commands of every page, including those that no test can run because they
// need other machines or take hours.
func TestManual_CommandsExist(t *testing.T) {
	checked := 0
	err := filepath.WalkDir("..", func(page string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "data", "node_modules"}, entry.Name()):
			return fs.SkipDir
		case filepath.Ext(page) != ".md":
			return nil
		}
		text, err := os.ReadFile(page)
		for _, words := range commandsOn(string(text)) {
			checked++
			if err := checkCommand(words); err != nil {
				t.Errorf("%s: %s: %v", page, strings.Join(words, " "), err)
			}
		}
		return err
	})
	if err != nil || checked < 100 {
		t.Errorf("checked %d commands with the error %v, want at least 100 and no error", checked, err)
	}
}

func TestManual_WrongCommandsAreFound(t *testing.T) {
	for page, wrong := range map[string]bool{
		"Run `make cluster NODES=5` and `make lab 3`.":              false,
		"`leasehold exec --ttl=5s job -- ls --all`":                 false,
		"`leasehold acquire [--wait DURATION] --value '--x' NAME`":  false,
		"`scripts/cluster.sh kill leader`":                          false,
		"Run `make nosuch`.":                                        true,
		"`leasehold nosuch`":                                        true,
		"`leasehold register nosuch`":                               true,
		"`leasehold register put --wait 1s`":                        true,
		"`scripts/nosuch.sh`":                                       true,
		"`scripts/cluster.sh nosuch`":                               true,
		"```sh\nA=$(B=1 bin/leasehold get \\\n  --nosuch a)\n```\n": true,
	} {
		commands := commandsOn(page)
		if found := slices.ContainsFunc(commands, func(c []string) bool { return checkCommand(c) != nil }); found != wrong || len(commands) == 0 {
			t.Errorf("%s: found a mistake: %v, want %v; commands: %q", page, found, wrong, commands)
		}
	}
}

var (
	// pageCode matches a fenced block with its language, or code within a sentence.
	pageCode = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```|`([^`\n]+)`")
	// notCommand matches quoted text, a comment, or a line continuation.
	notCommand = regexp.MustCompile(`(?m)'[^'\n]*'|"[^"\n]*"|(^| )#.*|\\\n`)
	// commandStart matches one of the project's commands after a separator and any variables.
	commandStart = regexp.MustCompile(`(?m)(?:^\$?|[|;&(]) *(?:sudo +|\w+=[^\s(]* +)*((?:make|(?:bin/)?leasehold|scripts/\S+\.(?:sh|py))(?: [^|;&)\n]*|$))`)
	// literalWord matches a name, as opposed to a placeholder, a number or an assignment.
	literalWord = regexp.MustCompile(`^[a-z][a-z_-]*$`)
)

// commandsOn returns the words of each call of make, leasehold or a script on a Markdown page.
func commandsOn(page string) (commands [][]string) {
	for _, match := range pageCode.FindAllStringSubmatch(page, -1) {
		code := match[3]
		if slices.Contains([]string{"sh", "bash", "console"}, match[1]) {
			code = match[2]
		}
		for _, command := range commandStart.FindAllStringSubmatch(notCommand.ReplaceAllString(code, " "), -1) {
			commands = append(commands, strings.Fields(command[1]))
		}
	}
	return commands
}

func checkCommand(words []string) error {
	switch program, args := words[0], words[1:]; program {
	case "leasehold", "bin/leasehold":
		if len(args) > 0 && args[0] == "cluster" {
			return checkCommand(append([]string{"scripts/cluster.sh"}, args[1:]...))
		}
		return checkArguments(args)
	case "make":
		return checkListed("../Makefile", "\n%s:", args)
	case "scripts/cluster.sh":
		return checkListed("internal/clusterctl/help.txt", "\n  %s ", args[:min(1, len(args))])
	default:
		_, err := os.Stat(filepath.Join("..", program))
		return err
	}
}

// checkListed requires that each literal word occurs in the file, in the given format.
func checkListed(file, format string, words []string) error {
	text, err := os.ReadFile(file)
	for _, word := range words {
		if err == nil && literalWord.MatchString(word) && !strings.Contains(string(text), fmt.Sprintf(format, word)) {
			err = fmt.Errorf("%s does not list %q", file, word)
		}
	}
	return err
}

// checkArguments requires that the command, its subcommand and its flags exist.
func checkArguments(args []string) error {
	app := (&program{stdout: io.Discard, stderr: io.Discard}).app()
	command := &urfave.Command{Subcommands: app.Commands, Flags: append(app.Flags, urfave.VersionFlag)}
	for ; len(command.Subcommands) > 0 && len(args) > 0 && literalWord.MatchString(args[0]); args = args[1:] {
		if command = command.Command(args[0]); command == nil {
			return fmt.Errorf("unknown command %q", args[0])
		}
	}
	for _, arg := range args {
		arg, _, _ = strings.Cut(strings.Trim(arg, "[]…"), "=")
		name, isFlag := strings.CutPrefix(arg, "--")
		if arg == "--" {
			break
		}
		if isFlag && name != "help" && !slices.ContainsFunc(command.Flags, func(f urfave.Flag) bool { return slices.Contains(f.Names(), name) }) {
			return fmt.Errorf("unknown flag %s", arg)
		}
	}
	return nil
}
