package timeline

import (
	"fmt"
	"strings"
	"time"
)

// These are the values of [Line.Event].
const (
	Held      = "held"      // the holder received its grant and now believes that it holds the lease
	Read      = "read"      // the holder read the counter
	Wrote     = "wrote"     // the holder wrote the counter plus one
	Refused   = "refused"   // the register refused the write
	Unknown   = "unknown"   // the write may or may not have been applied
	Failed    = "failed"    // no server was reachable, so nothing was read or written
	Woke      = "woke"      // the process resumed after a pause
	Uncertain = "uncertain" // a renewal is overdue
	Renewed   = "renewed"   // the overdue renewal succeeded
	Lost      = "lost"      // the holder noticed that it no longer holds the lease
	Released  = "released"  // the holder releases the lease
)

// Line is one event that a holder reports about itself.
type Line struct {
	Event string `json:"event"`
	// At is the wall time, which log events also carry. ClockMillis is the machine's monotonic
	// time, which can be compared between processes on one machine.
	At          string `json:"at"`
	ClockMillis int64  `json:"clock_ms"`

	Name   string `json:"name"`
	Holder string `json:"holder"`
	Token  uint64 `json:"token"`

	Register string `json:"register,omitempty"`
	Value    string `json:"value,omitempty"`
	Fenced   *bool  `json:"fenced,omitempty"` // whether a write carried the fencing token
	// SentMillis is the ClockMillis at which a write was sent. A holder that was paused after
	// sending reports the write late, although the write itself arrived in time.
	SentMillis int64 `json:"sent_clock_ms,omitempty"`

	// Index is the log index of the grant, the write, the state that was read, or the end of the
	// grant.
	Index uint64 `json:"index,omitempty"`
	How   string `json:"how,omitempty"` // how the grant ended, if a server reported that
	Why   string `json:"why,omitempty"`

	PauseMillis  int64  `json:"pause_ms,omitempty"`  // how long the process was paused
	BeliefMillis *int64 `json:"belief_ms,omitempty"` // how long the holder believed that it held the lease
}

// stampFormat is that of the times in the API.
const stampFormat = "2006-01-02T15:04:05.000Z07:00"

// Stamp sets At and ClockMillis.
func (l *Line) Stamp(wall time.Time, clock time.Duration) {
	l.At = wall.UTC().Format(stampFormat)
	l.ClockMillis = clock.Milliseconds()
}

// Sentence describes the line for people, without its time.
func (l *Line) Sentence() string {
	text := l.Holder + " " + l.predicate()
	if l.Event == Wrote {
		text += fmt.Sprintf(" at index %d", l.Index)
		if took := l.ClockMillis - l.SentMillis; l.SentMillis > 0 && took >= 500 {
			text += fmt.Sprintf(" (sent %d ms ago)", took)
		}
	}
	return text
}

func (l *Line) predicate() string {
	switch l.Event {
	case Held:
		return fmt.Sprintf("believes that it holds %s, token %d", l.Name, l.Token)
	case Read:
		return fmt.Sprintf("reads %s from %s", l.Value, l.Register)
	case Wrote:
		return l.write() + ": accepted"
	case Refused:
		return l.write() + ": refused, " + firstClause(l.Why)
	case Unknown:
		return l.write() + ": outcome unknown, " + l.Why
	case Failed:
		return fmt.Sprintf("cannot reach %s: %s", l.Register, l.Why)
	case Woke:
		return fmt.Sprintf("wakes up after a pause of %d ms", l.PauseMillis)
	case Uncertain:
		return fmt.Sprintf("is no longer certain that it holds %s: a renewal is overdue", l.Name)
	case Renewed:
		return fmt.Sprintf("is certain again that it holds %s: the renewal succeeded", l.Name)
	case Lost:
		return fmt.Sprintf("notices that it has lost %s, token %d: %s", l.Name, l.Token, l.Why)
	case Released:
		text := fmt.Sprintf("releases %s, token %d", l.Name, l.Token)
		if l.Why != "" {
			text += ", but " + l.Why
		}
		return text
	}
	return l.Event
}

func (l *Line) write() string {
	with := "without a token"
	if l.Fenced != nil && *l.Fenced {
		with = fmt.Sprintf("with token %d", l.Token)
	}
	return fmt.Sprintf("writes %s to %s %s", l.Value, l.Register, with)
}

// firstClause is the first part of an explanation by the server.
func firstClause(why string) string {
	first, _, _ := strings.Cut(why, ";")
	return first
}
