package timeline

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"leasehold/internal/plain"
)

// Moment is one human-readable entry of a story.
type Moment struct {
	At    int64  `json:"at_ms"`
	Who   string `json:"who"` // a holder; "" for the log
	Event string `json:"event"`
	Text  string `json:"text"`
	// Key marks a moment that is essential for understanding the story.
	Key bool `json:"key"`

	write *Write // that it is about
	whom  string // who got the grant that it is about
}

// Events of moments of which the holder itself says nothing.
const (
	pauseBegan  = "stood"  // it begins to stand still, and will know it later
	outputEnded = "silent" // its lines end without an end
)

// logName is what the log is called beside the holders.
const logName = "the log"

// addLogMoments adds what the log says, and sorts all moments.
func (s *Story) addLogMoments() {
	var said []Moment
	for i, g := range s.Grants {
		m := Moment{At: g.From, Event: "granted", Text: fmt.Sprintf("token %d is granted to %s", g.Token, g.Holder), whom: g.Holder}
		m.Key = s.takesOver(i)
		said = append(said, m)
		if g.How != "" {
			said = append(said, Moment{At: g.To, Event: g.How, Text: g.endText(), Key: g.How != Released})
		}
	}
	for _, l := range s.leaders {
		said = append(said, Moment{At: l.at, Event: "leader", Text: fmt.Sprintf("%s becomes the leader in term %d: every lease gets its full TTL again", l.node, l.term)})
	}
	s.Moments = append(said, s.Moments...)
	slices.SortStableFunc(s.Moments, func(a, b Moment) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.rank(), b.rank()))
	})
	s.Moments = joinWrites(s.Moments)
}

// rank orders what has happened in the same millisecond by what follows from what.
func (m Moment) rank() int {
	switch {
	case m.Event == outputEnded:
		return 4
	case m.Event == Held:
		return 3
	case m.Who != "":
		return 1
	case m.Event == Released, m.whom != "":
		return 2
	}
	return 0
}

// takesOver reports whether the grant before this one ended in another way than by release.
func (s *Story) takesOver(i int) bool { return i > 0 && s.Grants[i-1].How != Released }

// endText says how a grant ended.
func (g *Grant) endText() string {
	switch g.How {
	case Released:
		return fmt.Sprintf("token %d is released", g.Token)
	case "expired":
		return fmt.Sprintf("token %d has expired: %s", g.Token, g.Why)
	}
	return fmt.Sprintf("token %d is %s: %s", g.Token, g.How, g.Why)
}

// joinWrites makes one moment of several ordinary writes in a row.
func joinWrites(all []Moment) []Moment {
	var out []Moment
	for _, m := range all {
		n := len(out) - 1
		if n < 0 || !m.follows(out[n]) {
			out = append(out, m)
			continue
		}
		first := out[n].write
		with := "without a token"
		if first.Token != 0 {
			with = fmt.Sprintf("with token %d", first.Token)
		}
		out[n].Text = fmt.Sprintf("writes %s through %s to %s %s: accepted", first.Value, m.write.Value, first.Register, with)
	}
	return out
}

func (m Moment) follows(before Moment) bool {
	a, b := before.write, m.write
	return a != nil && b != nil && before.Who == m.Who && before.Event == Wrote && m.Event == Wrote && !before.Key && !m.Key &&
		a.Register == b.Register && a.Token == b.Token
}

func (m Moment) who() string { return cmp.Or(m.Who, logName) }

// WriteText writes the story as plain text, one line per moment.
func (s *Story) WriteText(w io.Writer) error {
	width := len(logName)
	for _, h := range s.Holders {
		width = max(width, len(h.Name))
	}
	if _, err := plain.Fprintf(w, "lease %s, starting at %s\n\n", s.Name, s.Began); err != nil {
		return err
	}
	for _, m := range s.Moments {
		if _, err := plain.Fprintf(w, "%8.3f s  %-*s  %s\n", float64(m.At)/1000, width, m.who(), m.Text); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(w)
	return err
}
