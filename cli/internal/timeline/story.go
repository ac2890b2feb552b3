package timeline

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"leasehold/httpapi/wire"
)

// Story is the history of a lease during the period that its holders' lines cover.
type Story struct {
	Name   string `json:"name"`
	Began  string `json:"began"`  // wall time of 0 ms
	Length int64  `json:"ran_ms"` // time of the last known event

	Grants  []*Grant  `json:"grants"`
	Holders []*Holder `json:"holders"`

	Overlaps []Overlap `json:"overlaps"`
	// OverlapMillis is the total time during which more than one holder believed that it held the
	// lease.
	OverlapMillis int64 `json:"belief_overlap_ms"`
	// LostUpdates is the number of accepted writes that did not contribute to the final value. A
	// counter is too low by this amount.
	LostUpdates int `json:"lost_updates"`

	Moments []Moment `json:"moments"`

	zero    int64 // on the machine's clock
	leaders []leader
}

// leader that began to lead at a time.
type leader struct {
	at   int64
	node string
	term uint64
}

// Span is a period of time.
type Span struct {
	From int64 `json:"from_ms"`
	To   int64 `json:"to_ms"`
}

// Grant is a grant of the lease according to the log.
type Grant struct {
	Span
	Holder string `json:"holder"`
	Token  uint64 `json:"token"`
	How    string `json:"how"`             // how the grant ended, or "" if it has not
	Index  uint64 `json:"index,omitempty"` // log index at which the grant ended
	Why    string `json:"why,omitempty"`
}

// Holder collects what one holder reports about itself.
type Holder struct {
	Name    string    `json:"name"`
	Beliefs []*Belief `json:"beliefs"`
	Pauses  []Span    `json:"pauses"`
	Writes  []Write   `json:"writes"`
}

// Belief is a period during which a holder believes that it holds the lease.
type Belief struct {
	Span
	Token uint64 `json:"token"`
	End   string `json:"end"` // "lost" or "released"; "" if nothing is known after To
}

// Write is a holder's write to a register.
type Write struct {
	At       int64  `json:"at_ms"`
	Register string `json:"register"`
	Value    string `json:"value"`
	Token    uint64 `json:"token"`   // 0 if the write carried no token
	Verdict  string `json:"verdict"` // "accepted", "refused" or "unknown"
	Undone   int    `json:"undone"`  // number of values that it overwrote without reading them

	index, read uint64 // of its entry, and of the state that its writer had read
}

const accepted = "accepted"

// Overlap is a period during which several holders believed that they held the lease.
type Overlap struct {
	Span
	Holders []string `json:"holders"`
}

// New builds the story of the named lease. If name is empty, all lines must be about the same
// lease.
func New(name string, lines []Line, events []wire.Event) (*Story, error) {
	name, lines, err := linesAbout(name, lines)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(lines, func(a, b Line) int { return cmp.Compare(a.ClockMillis, b.ClockMillis) })
	clock, err := newClock(lines)
	if err != nil {
		return nil, err
	}
	s := &Story{Name: name, Grants: []*Grant{}, Overlaps: []Overlap{}}
	s.readLog(events, clock)
	s.setTimes(lines, clock)
	s.readLines(lines, written(events))
	s.findOverlaps()
	s.addLogMoments()
	return s, nil
}

// linesAbout returns the lines about one lease, and its name.
func linesAbout(name string, lines []Line) (string, []Line, error) {
	var names []string
	for _, l := range lines {
		if !slices.Contains(names, l.Name) {
			names = append(names, l.Name)
		}
	}
	switch {
	case len(names) == 0:
		return "", nil, errors.New("the input contains no lines from leasehold hold")
	case name == "" && len(names) > 1:
		return "", nil, fmt.Errorf("the input covers %d leases, %q; specify which lease to show", len(names), names)
	case name == "":
		name = names[0]
	case !slices.Contains(names, name):
		return "", nil, fmt.Errorf("the input has no lines about lease %s, only about %q", name, names)
	}
	return name, slices.DeleteFunc(slices.Clone(lines), func(l Line) bool { return l.Name != name }), nil
}

// clock turns the wall times of the log into those of the machine's clock.
type clock struct{ ahead int64 } // milliseconds, by which the wall time is

// maxClockSkew is how far lines may disagree about that.
const maxClockSkew = time.Second

func newClock(lines []Line) (clock, error) {
	var least, most int64
	for i, l := range lines {
		at, err := time.Parse(time.RFC3339, l.At)
		if err != nil {
			return clock{}, fmt.Errorf("a line from %s has the invalid time %q", l.Holder, l.At)
		}
		ahead := at.UnixMilli() - l.ClockMillis
		if i == 0 {
			least, most = ahead, ahead
		}
		least, most = min(least, ahead), max(most, ahead)
	}
	if most-least > maxClockSkew.Milliseconds() {
		return clock{}, fmt.Errorf("the clocks of the lines differ by %d ms: the lines come from several machines, or from before and after a "+
			"reboot, or the wall clock was changed in between; their times cannot be compared", most-least)
	}
	return clock{least}, nil
}

// of returns the time of an event of the log.
func (c clock) of(ev wire.Event) int64 {
	at, _ := time.Parse(time.RFC3339, ev.At)
	return at.UnixMilli() - c.ahead
}

func (c clock) wall(clockMillis int64) string {
	return time.UnixMilli(clockMillis + c.ahead).UTC().Format(stampFormat)
}
