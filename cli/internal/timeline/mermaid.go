package timeline

import (
	"fmt"
	"io"
	"strings"

	"leasehold/internal/plain"
)

// WriteMermaid writes the story as a Mermaid sequence diagram, which GitHub and many editors render
// in Markdown. A box marks each period in which several holders believed that they held the lease.
func (s *Story) WriteMermaid(w io.Writer) error {
	d := &diagram{ids: make(map[string]string), overlaps: s.Overlaps}
	d.participants(s.Holders)
	for _, m := range s.Moments {
		d.box(m.At)
		d.moment(m)
	}
	if d.inside {
		d.say("end")
	}
	_, err := io.WriteString(w, "sequenceDiagram\n"+d.text.String())
	return err
}

type diagram struct {
	text     strings.Builder
	ids      map[string]string // of the holders
	overlaps []Overlap         // that are not over
	inside   bool              // the first of them
}

func (d *diagram) say(format string, args ...any) { fmt.Fprintf(&d.text, "  "+format+"\n", args...) }

// participants puts the log into the middle, since all that happens goes by it.
func (d *diagram) participants(holders []*Holder) {
	for i, h := range holders {
		if i == (len(holders)+1)/2 {
			d.say("participant log as %s", logName)
		}
		d.ids[h.Name] = fmt.Sprintf("h%d", i+1)
		d.say("participant %s as %s", d.ids[h.Name], escaped(h.Name))
	}
	if len(holders) == 1 {
		d.say("participant log as %s", logName)
	}
}

// box begins and ends the boxes that are due before what happens at a time.
func (d *diagram) box(at int64) {
	for len(d.overlaps) > 0 {
		o := d.overlaps[0]
		switch {
		case !d.inside && at >= o.From:
			d.say("rect rgba(208, 72, 60, 0.15)")
			d.say("Note over %s,%s: belief overlap %d ms", d.ids[o.Holders[0]], d.ids[o.Holders[len(o.Holders)-1]], o.To-o.From)
			d.inside = true
		case d.inside && at > o.To:
			d.say("end")
			d.inside, d.overlaps = false, d.overlaps[1:]
		default:
			return
		}
	}
}

func (d *diagram) moment(m Moment) {
	text := fmt.Sprintf("%.3f s: %s", float64(m.At)/1000, escaped(m.Text))
	id, whom := d.ids[m.Who], d.ids[m.whom]
	switch {
	case whom != "":
		d.say("log->>%s: %s", whom, text)
	case m.Who == "":
		d.say("Note over log: %s", text)
	case m.Event == Refused:
		d.say("%s-xlog: %s", id, text)
	case m.write != nil, m.Event == Released:
		d.say("%s->>log: %s", id, text)
	default:
		d.say("Note over %s: %s", id, text)
	}
}

// escaped keeps Mermaid from taking text for syntax, or for the start of another statement.
func escaped(text string) string {
	return strings.NewReplacer("#", "#35;", ";", "#59;", "<", "#lt;", ">", "#gt;").Replace(plain.Line(text))
}
