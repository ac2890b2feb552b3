package cli

import (
	"regexp"
	"slices"
	"strings"

	urfave "github.com/urfave/cli/v2"

	"leasehold/internal/plain"
)

// urfave/cli stops parsing flags at the first argument that is not a flag, so "release NAME --token
// 7" would leave --token among the arguments. This file reorders the command line before the
// library sees it:
//
//	release jobs/a --token 7 --json   →   release --token 7 --json -- jobs/a
//
// The reordering uses the command's flag definitions, because only they say whether the word after
// a flag is its value. A word after "--" is never a flag.
//
// The library gives a flag to the command that it follows, and a subcommand does not see the flags of
// its parent. Each flag therefore moves behind the subcommand that has it:
//
//	members --server A remove n3   →   members remove --server A -- n3
//
// The library's help command knows neither subcommands nor a command that prints its own help. A
// request for help therefore always goes to the command itself:
//
//	help register put   →   register put --help

// runsCommand lists the commands that run another command. For them, "--" also separates the lease
// name from that command.
var runsCommand = []string{"exec", "elect"}

const dashesMissing = "expected one NAME, followed by -- and the command"

// completionFlag is the last argument when the shell requests completions.
const completionFlag = "--generate-bash-completion"

// commandWord returns the word of args that names the top-level command, or "" if there is none.
func commandWord(args []string) string {
	for i, word := range args {
		if i > 0 && !isFlag(word) {
			return word
		}
	}
	return ""
}

// interspersed puts the flags of the command in args before its arguments.
func interspersed(app *urfave.App, args []string) ([]string, error) {
	if len(args) == 0 {
		return []string{app.Name}, nil
	}
	if args[len(args)-1] == completionFlag {
		// The library completes the words before the cursor, but runs the command if they include "--".
		if i := slices.Index(args, "--"); i >= 0 {
			return append(slices.Clone(args[:i]), completionFlag), nil
		}
		return args, nil
	}
	// Global flags take no values, so the first word without a dash is the command.
	commands, at := app.Commands, 0
	wantsHelp := len(args) > 1 && isHelpCommand(args[1])
	if wantsHelp {
		at++
	}
	var command *urfave.Command
	var path []string
	for at+1 < len(args) {
		word := args[at+1]
		if command == nil && isFlag(word) && !wantsHelp { // the library checks the flags of a request for help
			at++
			continue
		}
		next := slices.IndexFunc(commands, func(c *urfave.Command) bool { return c.HasName(word) })
		if next < 0 {
			break
		}
		command, commands, at = commands[next], commands[next].Subcommands, at+1
		path = append(path, command.Name)
	}
	if command != nil && wantsHelp {
		return slices.Concat(args[:1], path, []string{"--help"}), nil
	}
	if command == nil || command.SkipFlagParsing {
		return args, nil
	}
	words, err := reorder(command, strings.Join(path, " "), args[at+1:])
	if err != nil {
		return nil, err
	}
	return slices.Concat(args[:at+1], words), nil
}

// reorder returns the words that follow a command in the order that the library needs. path is the full
// name of the command, such as "register put".
func reorder(command *urfave.Command, path string, words []string) (ordered []string, err error) {
	flags, rest, err := split(command, path, words)
	if err != nil {
		return nil, err
	}
	for len(rest) > 0 && command.Command(rest[0]) != nil {
		name := rest[0]
		var kept []string
		kept, flags = handDown(command, command.Command(name), flags)
		ordered = slices.Concat(ordered, kept, []string{name})
		command, rest = command.Command(name), rest[1:]
	}
	if len(rest) == 0 {
		return slices.Concat(ordered, flags), nil
	}
	return slices.Concat(ordered, flags, []string{"--"}, rest), nil
}

// handDown divides the flags that split has returned. The parent keeps those that its subcommand lacks.
func handDown(parent, sub *urfave.Command, flags []string) (kept, handed []string) {
	for len(flags) > 0 {
		name, _, hasValue := strings.Cut(flags[0], "=")
		length := 1
		if !hasValue && takesValue(findFlag(parent, name)) {
			length = 2
		}
		if findFlag(sub, name) == nil {
			kept = append(kept, flags[:length]...)
		} else {
			handed = append(handed, flags[:length]...)
		}
		flags = flags[length:]
	}
	return kept, handed
}

// split separates a command's flags and their values from its arguments, which may begin with a
// subcommand.
func split(command *urfave.Command, path string, words []string) (flags, rest []string, err error) {
	for len(words) > 0 {
		word := words[0]
		words = words[1:]
		name, value, hasValue := strings.Cut(word, "=")
		flag := findFlag(command, name)
		switch {
		case word == "--" && len(rest) > 0 && slices.Contains(runsCommand, command.Name):
			return flags, append(append(rest, word), words...), nil
		case word == "--":
			return flags, append(rest, words...), nil
		case !isFlag(word):
			rest = append(rest, word)
		case isHelp(word) && len(rest) > 0 && command.Command(rest[0]) != nil:
			return []string{"--help"}, rest[:1], nil
		case isHelp(word):
			// Drop all other words, because the library would treat an argument as a help topic.
			return []string{"--help"}, nil, nil
		case hasValue:
			flags = append(flags, name+"="+decimal(flag, value))
		case !takesValue(flag):
			flags = append(flags, word)
		case len(words) == 0:
			return nil, nil, &usageError{
				command: path,
				message: plain.Sprintf("flag needs an argument: --%s", strings.TrimLeft(word, "-")),
			}
		default:
			// The next word is the value, even when it starts with a dash.
			flags = append(flags, word, decimal(flag, words[0]))
			words = words[1:]
		}
	}
	if len(rest) > 1 && slices.Contains(runsCommand, command.Name) {
		// Without "--", flags that are meant for the other command would be parsed as ours.
		return nil, nil, &usageError{command: path, message: dashesMissing}
	}
	return flags, rest, nil
}

// isFlag reports whether word is a flag. A lone dash is an argument.
func isFlag(word string) bool { return len(word) > 1 && word[0] == '-' }

func isHelp(word string) bool {
	return word == "--help" || word == "-help" || word == "-h" || word == "--h"
}

// isHelpCommand reports whether word, in the place of a command, asks for help.
func isHelpCommand(word string) bool { return word == "help" || word == "h" || isHelp(word) }

// findFlag returns the flag that a word such as "--ttl" names, or nil if neither the command nor
// any of its subcommands has such a flag.
func findFlag(command *urfave.Command, word string) urfave.Flag {
	name := strings.TrimPrefix(strings.TrimPrefix(word, "-"), "-")
	for _, flag := range command.Flags {
		if slices.Contains(flag.Names(), name) {
			return flag
		}
	}
	for _, sub := range command.Subcommands {
		if flag := findFlag(sub, word); flag != nil {
			return flag
		}
	}
	return nil
}

// takesValue reports whether the word after this flag is its value. An unknown flag takes no value,
// and the library reports it later.
func takesValue(flag urfave.Flag) bool {
	documented, ok := flag.(urfave.DocGenerationFlag)
	return ok && documented.TakesValue()
}

var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d[\d_]*)$`)

// decimal removes the leading zeros from the value of an integer flag, because the library would read
// 010 as an octal number. An explicit base, as in 0x10 or 0o10, keeps its meaning.
func decimal(flag urfave.Flag, value string) string {
	switch flag.(type) {
	case *urfave.IntFlag, *urfave.Int64Flag, *urfave.UintFlag, *urfave.Uint64Flag:
		return leadingZeros.ReplaceAllString(value, "$1$2")
	}
	return value
}
