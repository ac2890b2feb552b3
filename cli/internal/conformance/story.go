package conformance

import (
	"fmt"
	"strings"
	"sync"
	"time"
	"unicode"
)

// story records what happens in a trial, in order to explain a failure.
type story struct {
	begun time.Time

	mu    sync.Mutex // guards lines
	lines []storyLine
}

type storyLine struct {
	at      time.Duration
	who     string
	text    string
	repeats int // how often the line occurred again directly afterwards
}

// A driver may be broken in any way, so the story has a limited size.
const maxStoryLines, maxLineLength = 2000, 240

func (s *story) notef(who, format string, args ...any) {
	text := oneLine(fmt.Sprintf(format, args...))
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.lines); n > 0 && s.lines[n-1].who == who && s.lines[n-1].text == text {
		s.lines[n-1].repeats++
		return
	}
	s.lines = append(s.lines, storyLine{at: time.Since(s.begun), who: who, text: text})
	s.lines = s.lines[max(len(s.lines)-maxStoryLines, 0):]
}

// timeline returns the story as lines of text.
func (s *story) timeline() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []string
	for _, l := range s.lines {
		line := fmt.Sprintf("%6.2fs  %-9s %s", l.at.Seconds(), l.who, l.text)
		if l.repeats > 0 {
			line += fmt.Sprintf(" (%d times)", l.repeats+1)
		}
		all = append(all, line)
	}
	return all
}

// oneLine shortens text that a driver has written, and makes it safe to print to a terminal.
func oneLine(text string) string {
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
