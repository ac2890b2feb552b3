package faults

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"leasehold/internal/utf8text"
)

// Step is a fault with a start time and a target node.
type Step struct {
	AtMillis int64 `json:"at_ms"` // time since the start of the schedule
	// Node is a node ID, or a [Target] that is resolved when the step runs.
	Node string `json:"node"`
	Fault
}

// At returns when the step is due, relative to the start of the schedule.
func (s Step) At() time.Duration { return millis(s.AtMillis) }

// Schedule is a list of steps in chronological order.
type Schedule []Step

// Target selects nodes by their role at the time when a step runs.
type Target = string

// These are the targets. Any other value of [Step.Node] is a node ID.
const (
	Leader   Target = "leader"
	Follower Target = "follower" // the follower whose ID sorts first
	Minority Target = "minority" // as many followers as can fail without losing the quorum
	Majority Target = "majority" // the leader and enough followers to lose the quorum
	All      Target = "all"
)

// Validate returns a *[strictjson.FieldError] if the step is invalid.
func (s Step) Validate() error {
	if b := boundsOf["at_ms"]; !b.has(s.AtMillis) {
		return refuse("at_ms", "must be a whole number from %d to %d, not %d", b.min, b.max, s.AtMillis)
	}
	if s.Node == "" {
		return refuse("node", "is missing; it must be a node ID or one of %s", strings.Join([]string{Leader, Follower, Minority, Majority, All}, ", "))
	}
	if !utf8text.IsName(s.Node) {
		return refuse("node", "is %q, but a node ID must be 1 to 64 characters from A-Z a-z 0-9 . _ -", utf8text.Clip(s.Node))
	}
	return s.Fault.ValidateOn(s.Node)
}

// Resolve returns the IDs of the nodes that node, an ID or a [Target], selects from ids. The leader
// is empty if no leader is known, and a target that depends on the leader is then an error.
func Resolve(node, leader string, ids []string) ([]string, error) {
	ids = slices.Sorted(slices.Values(ids))
	followers := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == leader })
	switch {
	case node == All:
		return ids, nil
	case slices.Contains(ids, node):
		return []string{node}, nil
	case !slices.Contains([]string{Leader, Follower, Minority, Majority}, node):
		return nil, fmt.Errorf("there is no node %s among %s", node, strings.Join(ids, ", "))
	case !slices.Contains(ids, leader):
		return nil, fmt.Errorf("cannot select the target %s: no leader is known", node)
	}
	switch half := len(ids) / 2; node {
	case Leader:
		return []string{leader}, nil
	case Majority:
		return append([]string{leader}, followers[:half]...), nil
	case Minority:
		followers = followers[:(len(ids)-1)/2]
	default:
		followers = followers[:min(1, len(followers))]
	}
	if len(followers) == 0 {
		return nil, fmt.Errorf("cannot select the target %s: a cluster of %d has too few nodes", node, len(ids))
	}
	return followers, nil
}

// These are the limits for a schedule.
const (
	maxLine  = 64 << 10 // bytes
	maxSteps = 10_000
)

// ReadSchedule reads a schedule with one JSON object per line. It skips empty lines and lines that
// begin with #. Errors include the line number.
func ReadSchedule(r io.Reader) (Schedule, error) {
	var s Schedule
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLine)
	n := 0
	for lines.Scan() {
		n++
		line := bytes.TrimSpace(lines.Bytes())
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		step, err := parseStep(line)
		if err == nil && len(s) > 0 && step.AtMillis < s[len(s)-1].AtMillis {
			err = refuse("at_ms", "is %d, earlier than the %d of the previous step", step.AtMillis, s[len(s)-1].AtMillis)
		}
		if err == nil && len(s) == maxSteps {
			err = fmt.Errorf("a schedule may have at most %d steps", maxSteps)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		s = append(s, step)
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("line %d: %w", n+1, err)
	}
	return s, nil
}

// Write writes the schedule in the format that [ReadSchedule] reads.
func (s Schedule) Write(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	for _, step := range s {
		if err := e.Encode(step); err != nil {
			return err
		}
	}
	return nil
}
