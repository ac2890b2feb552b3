package raftpuzzles

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"leasehold/internal/textfile"
)

// The limits of one file. The exercise's README states them.
const maxCommands, maxSleep, maxFileSize = 200, 2 * time.Minute, 256 << 10

// maxLine bounds the work for one command. A longer line can only be prose.
const maxLine = 8 << 10

// solution is the content of a puzzle's file.
type solution struct {
	commands []command
	// invalid says why the line after the commands cannot be replayed. It is nil if there is no such line.
	invalid error
	answer  string
}

func readSolution(file string) (solution, error) {
	switch info, err := os.Stat(file); {
	case err != nil:
		return solution{}, err
	case !info.Mode().IsRegular():
		return solution{}, errors.New("not a regular file")
	case info.Size() > maxFileSize:
		return solution{}, fmt.Errorf("the file is larger than %d KiB", maxFileSize>>10)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return solution{}, err
	}
	return parseSolution(string(textfile.Decode(text)))
}

var (
	lineEnd = regexp.MustCompile(`\r\n|\r|\n`)
	// continued matches a line that ends with a backslash outside a comment, or inside the body of a request.
	continued = regexp.MustCompile(`^[^#]([^ ]| +[^# ])* *\\$|^curl .*'\{[^']*$`)
	// heading matches the comment that asks for the answer, or one that the student has written instead.
	heading = regexp.MustCompile(`(?i)^[#\s]*((your|my) )?answer( to the (puzzle.s )?question:?| *:| *$)`)
	// runsProgram matches the beginning of a line that runs a program.
	runsProgram = regexp.MustCompile(`^(\S+=\S* +)*(\S*(cluster\.sh|[/\\]leasehold\S*) |curl -|make \w+$|sleep \S+$)`)
	// generated matches the comments of the empty file and of the web UI.
	generated = regexp.MustCompile(`^# (Goal: |Write your commands here|Incomplete: |no response$|\d{3} \w+(, token \d+)?$)`)
)

// parseSolution separates the commands from the answer. Above the question, an invalid line ends the commands,
// because its effect is unknown. Below it, every line is part of the answer unless it is a valid command, or
// runs a program in a file that has all its commands there. If the student has deleted the question, the answer
// is the text after the last command.
func parseSolution(text string) (s solution, _ error) {
	lines := lineEnd.Split(text, -1)
	question := cutHeadings(lines)
	var answer []string
	var slept time.Duration
	followsCommand := false
	for i := 0; i < len(lines); i++ {
		number, line := i+1, strings.TrimPrefix(strings.TrimSpace(lines[i]), "$ ") // without a prompt
		for ; len(line) < maxLine && continued.MatchString(line) && i+1 != question && i+1 < min(len(lines), number+maxCommands); i++ {
			line = strings.TrimSuffix(line, `\`) + strings.TrimRightFunc(lines[i+1], unicode.IsSpace)
		}
		commands, err := parseLine(line, number)
		isCommand := len(commands) > 0 && commands[0].typo == ""
		prose := strings.TrimSpace(strings.TrimLeft(line, "#"))
		switch {
		case isCommand && question == len(lines):
			answer = nil
		case isCommand, generated.MatchString(line) && (followsCommand || number <= question):
		case runsProgram.MatchString(line) && len(s.commands) > 0 && s.commands[0].line > question:
		case number > question:
			answer, commands, err = append(answer, prose), nil, nil
		case question == len(lines) && (err != nil || len(commands) > 0 || prose != line): // a typo may be prose too
			answer = append(answer, prose)
		}
		followsCommand = isCommand
		if err != nil && s.invalid == nil {
			s.invalid = lineError{number, err.Error() + ". If this line is a comment or your answer, begin it with #"}
		}
		for _, c := range commands {
			if slept += c.sleep; slept > maxSleep && s.invalid == nil {
				s.invalid = lineError{number, fmt.Sprintf("a file may sleep for at most %.0f seconds in total", maxSleep.Seconds())}
			}
			if s.invalid == nil {
				s.commands = append(s.commands, c)
			}
		}
	}
	keepLongFaults(s.commands)
	s.answer = strings.TrimSpace(strings.Join(answer, "\n"))
	if counted := slices.DeleteFunc(slices.Clone(s.commands), func(c command) bool { return c.sleep > 0 }); len(counted) > maxCommands {
		return s, lineError{counted[maxCommands].line, fmt.Sprintf("a file may have at most %d commands", maxCommands)}
	}
	return s, nil
}

// keepLongFaults ignores each --for that outlasts the waits after it, so that a slow replay cannot end the fault.
func keepLongFaults(commands []command) {
	var waits time.Duration
	for i, c := range slices.Backward(commands) {
		if waits += c.sleep; c.request != nil {
			waits += requestTimeout
		}
		if c.lasts > waits {
			commands[i].lasts = 0
		}
	}
}

// cutHeadings removes the headings of the answer from their lines, and returns the number of lines above the first.
func cutHeadings(lines []string) int {
	first := len(lines)
	for i, line := range lines {
		if heading.MatchString(line) {
			first, lines[i] = min(first, i), "#"+heading.ReplaceAllString(line, "")
		}
	}
	return first
}

// attempts splits the commands where they delete the cluster. It omits the parts that only start and stop the nodes.
func (s solution) attempts() [][]command {
	all := [][]command{nil}
	stopped := false // a running cluster cannot be wiped
	for _, c := range s.commands {
		stopped = c.is("stop") || stopped && !c.is("start") && !c.is("restart")
		if !c.is("wipe") {
			all[len(all)-1] = append(all[len(all)-1], c)
		} else if stopped {
			all = append(all, nil)
		}
	}
	plays := func(c command) bool { return !c.is("start") && !c.is("stop") && c.sleep == 0 }
	return slices.DeleteFunc(all, func(attempt []command) bool { return !slices.ContainsFunc(attempt, plays) })
}
