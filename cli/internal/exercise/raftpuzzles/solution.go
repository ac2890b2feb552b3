package raftpuzzles

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"leasehold/utf8text"
)

// The limits of one file. The exercise's README states them.
const maxCommands, maxSleep, maxFileSize = 200, 2 * time.Minute, 256 << 10

// solution is the content of a puzzle's file.
type solution struct {
	commands []command
	// invalid says why the line after the commands cannot be replayed. It is nil if there is no such line.
	invalid error
	// isPartial reports whether that line could end a lease, or commands follow it.
	isPartial bool
	answer    string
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
	if text, err = utf8text.Plain(text); err != nil {
		return solution{}, fmt.Errorf("the file %w", err)
	}
	return parseSolution(string(text)), nil
}

var (
	lineEnd = regexp.MustCompile(`\r\n|\r|\n`)
	// continued matches a line that ends with a backslash outside a comment, or inside the body of a request.
	continued = regexp.MustCompile(`^[^#]([^ ]| +[^# ])* *\\$|^curl .*'\{[^']*$`)
	// question matches the comment that asks for the answer, even if the student has edited it.
	question = regexp.MustCompile(`(?i)^[#\s]*((your|my) )?answer\b([^:]{0,40}:| to the puzzle.s question)?`)
	// notWritten matches the comments of the empty file and of the web UI.
	notWritten = regexp.MustCompile(`^# (Goal: |Write your commands here|Your answer to the puzzle.s question:$|Incomplete: |no response$|\d{3} \w+(, token \d+)?$)`)
	// notProse matches what can only be meant as a command. Prose may begin with a word such as stop or curl.
	notProse = regexp.MustCompile(`^(\S+=\S* +)*(\S*(cluster\.sh|[/\\]leasehold\S*) |curl +(-.*)?\S*/v1/|leasehold \w+ .*--\w|sleep (inf|[\d$])\S*$|make (status|exercise))`)
	// endsLease matches the commands after which a lease may have ended.
	endsLease = regexp.MustCompile(`\b(release|revoke|reclaim|renew|sleep)\b`)
)

// parseSolution separates the commands from the answer. The answer is all text after the question that is not
// a command. If the student has deleted the question, the answer is the text after the last command.
func parseSolution(text string) (s solution) {
	lines := lineEnd.Split(text, -1)
	var answer []string
	asked := false
	for i := 0; i < len(lines); i++ {
		number, line := i+1, strings.TrimPrefix(strings.TrimSpace(lines[i]), "$ ") // without a prompt
		for ; continued.MatchString(line) && i+1 < min(len(lines), number+maxCommands); i++ {
			line = strings.TrimSuffix(line, `\`) + strings.TrimSpace(lines[i+1])
		}
		if !asked && question.MatchString(line) {
			asked, answer = true, []string{strings.TrimSpace(question.ReplaceAllString(line, ""))}
			continue
		}
		commands, err := parseLine(line, number)
		isCommand := len(commands) > 0 || notProse.MatchString(line)
		switch {
		case len(commands) > 0 && !asked:
			answer = nil
		case isCommand && err == nil, notWritten.MatchString(line):
		default:
			answer = append(answer, strings.TrimSpace(strings.TrimLeft(line, "#")))
		}
		switch {
		case s.invalid != nil:
		case err == nil:
			s.commands = append(s.commands, commands...)
		case isCommand:
			s.invalid = lineError{number, err.Error()}
		case !asked:
			s.invalid = lineError{number, err.Error() + ". If this line is a comment or your answer, begin it with #"}
		}
		if s.invalid != nil && (len(commands) > 0 || err != nil && isCommand && endsLease.MatchString(line)) {
			s.isPartial = true
		}
	}
	s.commands, s.answer = lastAttempt(s.commands), strings.TrimSpace(strings.Join(answer, "\n"))
	return s
}

// lastAttempt returns the commands between two wipes, because a replay has only one cluster. It selects the
// last attempt that does more than start and stop the nodes.
func lastAttempt(commands []command) []command {
	end := len(commands)
	for i, c := range slices.Backward(commands) {
		if !c.is("wipe") {
			continue
		}
		if slices.ContainsFunc(commands[i+1:end], func(c command) bool { return !c.is("start") && !c.is("stop") && c.sleep == 0 }) {
			return commands[i+1 : end]
		}
		end = i
	}
	return commands[:end]
}

// checkLimits refuses a solution whose replay would take too long.
func (s solution) checkLimits() error {
	count, slept := 0, time.Duration(0)
	for _, c := range s.commands {
		if slept += c.sleep; slept > maxSleep {
			return lineError{c.line, fmt.Sprintf("a file may sleep for at most %.0f seconds in total", maxSleep.Seconds())}
		}
		if c.sleep == 0 {
			count++
		}
		if count > maxCommands {
			return lineError{c.line, fmt.Sprintf("a file may have at most %d commands", maxCommands)}
		}
	}
	return nil
}
