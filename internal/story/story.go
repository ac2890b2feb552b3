// Package story records what happens during a check as a timeline, in order to explain a failure.
package story

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
)

// Story is a timeline. It is safe for concurrent use.
type Story struct {
	begun time.Time

	mu    sync.Mutex // guards lines
	lines []line
}

type line struct {
	at      time.Duration
	who     string
	text    string
	repeats int // how often the line occurred again directly afterwards
}

// The program under test may be broken in any way, so the story has a limited size.
const maxLines, maxLineLength = 2000, 240

// New returns a story that begins now.
func New() *Story { return &Story{begun: time.Now()} }

// Clone returns a story that has the same beginning, and continues independently.
func (s *Story) Clone() *Story {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Story{begun: s.begun, lines: slices.Clone(s.lines)}
}

// Elapsed returns the time since the story began.
func (s *Story) Elapsed() time.Duration { return time.Since(s.begun) }

// Notef adds a line that says who did what.
func (s *Story) Notef(who, format string, args ...any) {
	text := OneLine(fmt.Sprintf(format, args...))
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.lines); n > 0 && s.lines[n-1].who == who && s.lines[n-1].text == text {
		s.lines[n-1].repeats++
		return
	}
	s.lines = append(s.lines, line{at: s.Elapsed(), who: who, text: text})
	s.lines = s.lines[max(len(s.lines)-maxLines, 0):]
}

// Timeline returns the story as lines of text.
func (s *Story) Timeline() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []string
	for _, l := range s.lines {
		text := fmt.Sprintf("%6.2fs  %-9s %s", l.at.Seconds(), l.who, l.text)
		if l.repeats > 0 {
			text += fmt.Sprintf(" (%d times)", l.repeats+1)
		}
		all = append(all, text)
	}
	return all
}

// OneLine shortens text that the program under test has written, and makes it safe to print to a terminal.
func OneLine(text string) string {
	if len(text) > maxLineLength {
		text = text[:maxLineLength] + "…"
	}
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
}
