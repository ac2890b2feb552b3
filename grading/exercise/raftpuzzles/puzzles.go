// Package raftpuzzles checks exercise 5, in which a student reaches five states of Raft by hand.
//
// A solution is a text file of commands. The check parses the file (solution.go), replays it on a new
// cluster in manual mode (replay.go), waits until the nodes have settled after each command (observe.go),
// and looks for the goal in their states (goals.go).
package raftpuzzles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"leasehold/grading/exercise"
)

// Exercise is exercise 5.
var Exercise = exercise.Exercise{
	Number:      5,
	Name:        "5-raft-puzzles",
	Title:       "Raft puzzles",
	Language:    "commands",
	Independent: true,
	Prepare:     prepare,
	Stages:      stages(),
	Answer:      answer,
}

// Puzzle is one stage of the exercise. The playground shows its exported fields.
type Puzzle struct {
	Name     string
	About    string // the goal, as a clause in lower case
	Question string

	goal goal
	// atEnd requires the goal to hold after the last command. Other goals may hold after any command.
	atEnd bool
	hint  string
}

// Puzzles lists the puzzles in the order of their numbers.
var Puzzles = []Puzzle{
	{
		Name:     "two-leaders",
		About:    "two nodes believe at the same time that they lead",
		Question: "Which rule keeps the two leaders from granting the same lease?",
		goal:     twoLeaders,
		hint:     "A leader steps down when it learns of a higher term. Keep that news from it, and let it continue to run.",
	},
	{
		Name:     "unknown",
		About:    "a client is told that the outcome is unknown, and holds the lease in the end",
		Question: "Which rule keeps a later leader from undoing this grant?",
		goal:     unknownButGranted,
		atEnd:    true,
		hint: "A leader responds with 504 if it cannot commit an entry in time, but it keeps the entry. " +
			"Let the entry reach a majority after the response, before another leader overwrites it.",
	},
	{
		Name:     "three-terms",
		About:    "three nodes have three different entries at one index",
		Question: "Which rule keeps the nodes from applying different commands at this index?",
		goal:     threeEntries,
		hint: "Each new leader appends entries without any client. A limit that you set before its election " +
			"keeps those entries in its own log.",
	},
	{
		Name:     "lost-entry",
		About:    "an entry that four of the five nodes have stored disappears",
		Question: "Which rule keeps a leader from telling a client that such an entry is committed?",
		goal:     lostEntry,
		hint: "Follow Figure 8 of the paper. A leader must copy an entry of an earlier term, but none of its own term, " +
			"while the fifth node has an entry of a term between those two.",
	},
	{
		Name:     "shortest-log",
		About:    "the node with the shortest log wins an election",
		Question: "Which rule ensures that the winner has every committed entry, although its log is the shortest?",
		goal:     shortestLogWins,
		hint: "A voter compares the terms of the last entries first, and the lengths only if those terms are equal. " +
			"Start from the previous puzzle, and give the first leader more entries to copy.",
	},
}

func prepare(_ context.Context, job *exercise.Job) error {
	job.Control = control
	return nil
}

// control starts a new cluster, because a replay takes a node that fails to start for a refused command.
func control(ctx context.Context, job *exercise.Job, _ exercise.Stage) error {
	r, err := startReplay(ctx, job)
	if err == nil {
		r.stop()
	}
	return err
}

func stages() (all []exercise.Stage) {
	for _, p := range Puzzles {
		all = append(all, exercise.Stage{
			Name:  p.Name,
			About: p.About,
			Check: p.check,
			Limit: maxCommands * 2 * responseTimeout,
		})
	}
	return all
}

// FileName returns the original name of a puzzle's file.
func FileName(puzzleName string) string {
	number := 1 + slices.IndexFunc(Puzzles, func(p Puzzle) bool { return p.Name == puzzleName })
	return fmt.Sprintf("%d-%s.txt", number, puzzleName)
}

// findFile returns the name of a puzzle's file, to which a browser or a course's website may have added
// something. Of several such files, it can choose only the file with the original name, and it returns an
// error even then.
func findFile(dir, puzzleName string) (string, error) {
	original := FileName(puzzleName)
	entries, _ := os.ReadDir(dir) // an unreadable directory has no files
	var found []string
	for _, entry := range entries {
		name := strings.ToLower(entry.Name())
		if strings.Contains(name, strings.TrimSuffix(original, ".txt")) && strings.HasSuffix(name, ".txt") && name[0] != '.' {
			found = append(found, entry.Name())
		}
	}
	switch len(found) {
	case 0:
		return "", fmt.Errorf("%s: %w", original, fs.ErrNotExist)
	case 1:
		return found[0], nil
	}
	if slices.Contains(found, original) {
		return original, fmt.Errorf("the files %q are ambiguous, and only %s was checked", found, original)
	}
	return "", fmt.Errorf("the files %q are ambiguous", found)
}

func answer(dir, puzzleName string) (string, error) {
	file, ambiguity := findFile(dir, puzzleName)
	if file == "" {
		return "", ambiguity
	}
	s, err := readSolution(filepath.Join(dir, file))
	return s.answer, cmp.Or(err, ambiguity)
}

// check replays the attempts in a file until one has not failed.
func (p Puzzle) check(ctx context.Context, job *exercise.Job) error {
	file, err := findFile(job.Dir, p.Name)
	if file == "" {
		return &exercise.Failure{Explanation: err.Error() + ".", Proven: true}
	} else if err != nil {
		job.Notef("Warning: %v.", err)
	}
	s, err := readSolution(filepath.Join(job.Dir, file))
	attempts := s.attempts()
	if err == nil && p.atEnd {
		err = s.invalid // the state after the last line is unknown
	}
	if err == nil && len(attempts) == 0 {
		err = cmp.Or(s.invalid, errors.New("the file has no commands that change the cluster"))
	}
	if err != nil {
		return &exercise.Failure{Explanation: fmt.Sprintf("%s: %v.", file, err), Hint: p.hint, Proven: true}
	}
	for _, s.commands = range attempts {
		err = p.checkAttempt(ctx, job, file, s)
		if _, failed := errors.AsType[*exercise.Failure](err); !failed {
			break
		}
	}
	return err
}

// checkAttempt replays commands on a new cluster. A replay that has missed its goal on a stalled machine gives
// no verdict, because a request may then have timed out, or a command may have overtaken a message.
func (p Puzzle) checkAttempt(ctx context.Context, job *exercise.Job, file string, s solution) error {
	r, err := startReplay(ctx, job)
	if err != nil {
		return err
	}
	defer r.stop()

	period := job.Machine.Begin()
	refused, err := p.play(r, s.commands)
	if err != nil {
		return err
	}
	reached, report := p.goal(r.history)
	logs := r.history.last().table()
	if reached {
		job.Notef("\n%s", report)
		for _, line := range logs {
			job.Notef("  %s", line)
		}
		job.Notef("%s", p.Question)
		if s.answer == "" {
			job.Notef("Write your answer at the end of %s.", file)
		}
		return nil
	}
	delays := period.Stalled(requestTimeout)
	if slices.ContainsFunc(s.commands, command.isTimed) {
		delays = period.Busy(requestTimeout)
		report += " A time limit in the file may have ended during the replay, which takes about a second for each command."
	}
	if delays != "" {
		return exercise.Inconclusive("the commands did not reach the goal, but " + delays)
	}
	if cause := cmp.Or(s.invalid, refused); cause != nil {
		report = fmt.Sprintf("%s: %v. %s", file, cause, report)
	}
	return &exercise.Failure{Story: append(r.story(), logs...), Explanation: report, Hint: p.hint}
}

// play performs commands until the goal is reached. It returns the first command that the cluster has refused.
func (p Puzzle) play(r *replay, commands []command) (firstRefused, err error) {
	var refused error
	for _, c := range commands {
		if reached, _ := p.goal(r.history); reached && !p.atEnd {
			break
		}
		if last, ok := errors.AsType[lineError](refused); ok && last.line == c.line && c.isConditional {
			continue
		}
		if refused, err = r.perform(c); err != nil {
			return nil, err
		}
		firstRefused = cmp.Or(firstRefused, refused)
	}
	return firstRefused, nil
}
