package timeline

import (
	_ "embed"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"leasehold/internal/picture"
	"leasehold/internal/plain"
)

//go:embed head.svg
var head string // colours and patterns

const (
	barHeight  = 18.0
	badgeSize  = 16.0
	lineHeight = 19.0
	secondRow  = barHeight + 6 // of the lane of a holder, from the first
	letter     = 6.4           // about the width of one
	colours    = 6             // of holders; with more of them they come again
	badges     = 12            // at most
)

// drawing is the picture of a story. Above, who held the lease by the log; below, a lane
// for each holder, with what it believed and what it did; then the key moments, which
// are numbered in the picture, in words.
type drawing struct {
	*picture.Canvas
	story *Story
	log   float64            // where the lane of the log is
	lanes map[string]float64 // and those of the holders
}

// WriteSVG draws the story, as a file for browsers and editors.
func (s *Story) WriteSVG(w io.Writer) error {
	room := s.Length / 40 // for a badge at the end
	d := &drawing{Canvas: picture.New(0, millis(s.Length+room)), story: s, lanes: make(map[string]float64)}
	d.Gap(24)
	d.Text("title", 8, 17, false, "Who held "+s.Name+", and who believed that they held it")
	d.grants()
	d.Gap(22)
	top := d.Height
	for _, h := range s.Holders {
		d.holder(h)
	}
	d.background(top)
	d.captions()
	d.legend()
	// XML does not allow control characters.
	_, err := io.WriteString(plain.NewWriter(w), d.Standalone(fmt.Sprintf("%s: belief overlap %d ms", s.Name, s.OverlapMillis), head))
	return err
}

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// at is where a time in milliseconds is.
func (d *drawing) at(ms int64) float64 { return d.X(millis(ms)) }

// colour is the class of a holder.
func (d *drawing) colour(holder string) string {
	i := slices.IndexFunc(d.story.Holders, func(h *Holder) bool { return h.Name == holder })
	if i < 0 {
		return "stranger"
	}
	return fmt.Sprintf("h%d", i%colours)
}

// span is a bar with the first of some texts for which there is room. A badge may stand
// before it.
func (d *drawing) span(class string, s Span, y float64, badge bool, title string, texts ...string) {
	d.Bar("bar "+class, millis(s.From), millis(s.To), y, barHeight, title)
	indent := 8.0
	if badge {
		indent += badgeSize
	}
	for _, text := range texts {
		if d.at(s.To)-d.at(s.From) > indent+letter*float64(len(text))+badgeSize {
			d.Text("in", d.at(s.From)+indent, y+13, false, text)
			return
		}
	}
}

// grants are who held the lease in truth.
func (d *drawing) grants() {
	d.log = d.Lane(logName, barHeight+12) + 6
	for i, g := range d.story.Grants {
		d.span(d.colour(g.Holder), g.Span, d.log, d.story.takesOver(i), g.endText(),
			fmt.Sprintf("%s, token %d", g.Holder, g.Token), fmt.Sprintf("token %d", g.Token), fmt.Sprint(g.Token))
	}
}

// holder is a lane in two rows: what it believes, and what it does.
func (d *drawing) holder(h *Holder) {
	y := d.Lane(shortened(h.Name), 2*barHeight+18) + 6
	d.lanes[h.Name] = y
	for _, b := range h.Beliefs {
		if g := d.story.grant(b.Token); b.End == "" && g != nil && g.To > b.To {
			d.span("silent", Span{b.To, g.To}, y, true, "", "output ends", "silent")
		}
		right, wrong := b.Span, Span{b.To, b.To}
		if g := d.story.grant(b.Token); g != nil && g.How != "" && g.To < b.To {
			right.To = max(g.To, b.From)
			wrong.From = right.To
		}
		d.span(d.colour(h.Name), right, y, false, "the log agrees", "believes that it holds the lease", "believes")
		if wrong.From < wrong.To {
			d.span(d.colour(h.Name), wrong, y, false, "")
			d.span("wrong", wrong, y, false, "the log says otherwise", "stale belief")
		}
	}
	for _, p := range h.Pauses {
		d.span("still", p, y+secondRow, true, "", fmt.Sprintf("paused for %d ms", p.To-p.From), "paused")
	}
	drawn := 0.0
	for _, w := range h.Writes {
		// More than one to a pixel cannot be seen.
		if plain := w.Verdict == accepted && w.Undone == 0; !plain || d.at(w.At) > drawn+1 {
			drawn = d.at(w.At)
			d.write(w, drawn, y+secondRow)
		}
	}
}

// write is a mark for a write, in the row that begins at y.
func (d *drawing) write(w Write, x, y float64) {
	title := fmt.Sprintf("writes %s: %s", w.Value, w.Verdict)
	switch {
	case w.Verdict == Refused:
		d.Line("refused", x-6, y+3, x+6, y+15)
		d.Line("refused", x-6, y+15, x+6, y+3)
	case w.Undone > 0:
		d.Box("undone", x-3, y, 6, barHeight, title)
	default:
		d.Box(w.Verdict, x-1.5, y+3, 3, barHeight-6, title)
	}
}

// background is what lies behind all lanes: the times, and the overlaps, which are bands
// behind the holders from top on.
func (d *drawing) background(top float64) {
	behind := picture.New(d.From, d.To)
	for _, o := range d.story.Overlaps {
		behind.Bar("overlap", millis(o.From), millis(o.To), top-18, d.Height-top+18, "")
		text := fmt.Sprintf("belief overlap %d ms", o.To-o.From)
		half := letter * float64(len(text)) / 2
		x := min(max((d.at(o.From)+d.at(o.To))/2, picture.LabelWidth+half), picture.Width-half)
		d.Text("overlap-label", x, top-5, false, text)
	}
	behind.Height = d.Height
	behind.Axis()
	d.Height = behind.Height
	d.Behind(behind)
}

// captions tells the key moments below the picture, each with a number that stands in the
// picture too.
func (d *drawing) captions() {
	n, more := 0, 0
	for _, m := range d.story.Moments {
		if !m.Key {
			continue
		}
		if n == badges {
			more++
			continue
		}
		n++
		x, y := d.place(m)
		d.badge(n, x, y)
		d.Gap(lineHeight)
		d.badge(n, 16, d.Height-4)
		d.Text("when", 88, d.Height, true, fmt.Sprintf("%.3f s", millis(m.At).Seconds()))
		d.Text("words", 98, d.Height, false, strings.TrimSpace(m.Who+" "+m.Text))
	}
	if more > 0 {
		d.Gap(lineHeight)
		d.Text("words", 98, d.Height, false, fmt.Sprintf("and %d more such moments", more))
	}
}

// place is where a moment is in the picture.
func (d *drawing) place(m Moment) (x, y float64) {
	x, y = d.at(m.At), d.log+barHeight/2
	if m.Who != "" {
		y = d.lanes[m.Who] + barHeight/2
	}
	const beside = badgeSize/2 + 3
	switch {
	case m.Event == pauseBegan:
		return x + beside, y + secondRow
	case m.write != nil:
		return x + beside + 6, y + secondRow
	case m.Who == "" && m.whom == "": // the end of a grant
		return x - beside, y
	}
	return x + beside, y
}

// badge is a number in a circle around a point.
func (d *drawing) badge(n int, x, y float64) {
	d.Box("badge", x-badgeSize/2, y-badgeSize/2, badgeSize, badgeSize, "")
	d.Text("number", x, y+4, false, fmt.Sprint(n))
}

// legend says what the marks for writes mean, as far as there are any.
func (d *drawing) legend() {
	d.Gap(lineHeight + 8)
	x := 98.0
	for _, kind := range []struct {
		like Write
		text string
	}{
		{Write{Verdict: accepted}, "a write that was accepted"},
		{Write{Verdict: Refused}, "a write that was refused"},
		{Write{Verdict: accepted, Undone: 1}, "a write that overwrote a value its writer had not read"},
		{Write{Verdict: Unknown}, "a write whose outcome is unknown"},
	} {
		for _, h := range d.story.Holders {
			if slices.ContainsFunc(h.Writes, func(w Write) bool { return w.Verdict == kind.like.Verdict && (w.Undone > 0) == (kind.like.Undone > 0) }) {
				d.write(kind.like, x+4, d.Height-13)
				d.Text("tick", x+16, d.Height, false, kind.text)
				x += 40 + letter*float64(len(kind.text))
				break
			}
		}
	}
	d.Gap(12)
}

// shortened fits a name into its place beside the lane. Names that are made up begin
// with the host, so the end is what tells them apart.
func shortened(name string) string {
	const room, end = 14, 9
	r := []rune(name)
	if len(r) <= room {
		return name
	}
	return string(r[:room-end-1]) + "…" + string(r[len(r)-end:])
}
