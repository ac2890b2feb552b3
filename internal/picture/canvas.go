package picture

import (
	"fmt"
	"html/template"
	"strings"
	"time"
)

// Measures of all pictures, in pixels of a picture that is scaled to the page.
const (
	Width      = 1120.0
	LabelWidth = 118.0 // left of where time begins
	margin     = 8.0   // right of where it ends
	axisHeight = 24.0
)

// Canvas is a picture that grows downward, one lane at a time.
type Canvas struct {
	From, To time.Duration
	Height   float64 // so far
	body     strings.Builder
}

// New returns an empty Canvas for the period between two times.
func New(from, to time.Duration) *Canvas {
	return &Canvas{From: from, To: max(to, from+time.Millisecond)}
}

// X returns the horizontal position of a time.
func (c *Canvas) X(t time.Duration) float64 {
	t = min(max(t, c.From), c.To)
	return LabelWidth + (Width-LabelWidth-margin)*float64(t-c.From)/float64(c.To-c.From)
}

// Bar draws a time span, with a minimum width so that it stays visible. The title is its tooltip.
func (c *Canvas) Bar(class string, from, to time.Duration, y, height float64, title string) {
	if to < c.From || from > c.To {
		return
	}
	const least = 1.5
	x := c.X(from)
	c.Box(class, x, y, max(c.X(to)-x, least), height, title)
}

// Box draws a rectangle whose upper left corner is at x and y.
func (c *Canvas) Box(class string, x, y, width, height float64, title string) {
	fmt.Fprintf(&c.body, `<rect class="%s" x="%.1f" y="%.1f" width="%.1f" height="%.1f">`, class, x, y, width, height)
	if title != "" {
		fmt.Fprintf(&c.body, "<title>%s</title>", template.HTMLEscapeString(title))
	}
	c.body.WriteString("</rect>\n")
}

// Text draws text that begins at x, or that ends at x if toEnd is true.
func (c *Canvas) Text(class string, x, y float64, toEnd bool, text string) {
	anchor := "start"
	if toEnd {
		anchor = "end"
	}
	fmt.Fprintf(&c.body, `<text class="%s" x="%.1f" y="%.1f" text-anchor="%s">%s</text>`+"\n", class, x, y, anchor, template.HTMLEscapeString(text))
}

// Line draws a line between two points.
func (c *Canvas) Line(class string, x1, y1, x2, y2 float64) {
	fmt.Fprintf(&c.body, `<line class="%s" x1="%.1f" y1="%.1f" x2="%.1f" y2="%.1f"/>`+"\n", class, x1, y1, x2, y2)
}

// Lane starts a labeled row and returns the vertical position of its top.
func (c *Canvas) Lane(label string, height float64) (y float64) {
	y = c.Height
	c.Text("label", LabelWidth-margin, y+height/2+4, true, label)
	c.Line("grid", LabelWidth, y+height, Width-margin, y+height)
	c.Height += height
	return y
}

// Gap adds vertical space.
func (c *Canvas) Gap(height float64) { c.Height += height }

// Axis draws the time axis at the bottom of the picture.
func (c *Canvas) Axis() {
	steps := []time.Duration{
		time.Millisecond, 2 * time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond, 20 * time.Millisecond, 50 * time.Millisecond,
		100 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second,
		10 * time.Second, 30 * time.Second, time.Minute, 5 * time.Minute, time.Hour,
	}
	step := steps[len(steps)-1]
	for i := len(steps) - 1; i >= 0 && (c.To-c.From)/steps[i] <= 12; i-- {
		step = steps[i]
	}
	grid := New(c.From, c.To)
	for t := (c.From + step - 1) / step * step; t <= c.To; t += step {
		grid.Line("grid", c.X(t), 0, c.X(t), c.Height+4)
		if c.X(t) < Width-50 { // else there is no room
			c.Text("tick", c.X(t)+3, c.Height+16, false, Seconds(t))
		}
	}
	c.Behind(grid)
	c.Height += axisHeight
}

// Seconds formats a time in seconds, with millisecond precision and no trailing zeros.
func Seconds(t time.Duration) string {
	text := fmt.Sprintf("%.3f", t.Seconds())
	return strings.TrimSuffix(strings.TrimRight(text, "0"), ".") + " s"
}

// Behind places the shapes of another Canvas behind the shapes of this Canvas.
func (c *Canvas) Behind(other *Canvas) {
	drawn := c.body.String()
	c.body.Reset()
	c.body.WriteString(other.body.String() + drawn)
}

// SVG returns the picture for embedding in an HTML page that defines the colors.
func (c *Canvas) SVG(about string) template.HTML {
	return template.HTML(fmt.Sprintf(`<svg viewBox="0 0 %.0f %.0f" role="img" aria-label="%s">`+"\n%s</svg>",
		Width, c.Height, template.HTMLEscapeString(about), c.body.String()))
}

// Standalone returns the picture as an SVG file. The head is SVG that assigns colors to the
// classes; the class "paper" is the background.
func (c *Canvas) Standalone(about, head string) string {
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]v" height="%.0[2]f" viewBox="0 0 %[1]v %.0[2]f" role="img">`+
		"\n<title>%s</title>\n%s"+`<rect class="paper" width="100%%" height="100%%"/>`+"\n%s</svg>\n",
		Width, c.Height, template.HTMLEscapeString(about), head, c.body.String())
}
