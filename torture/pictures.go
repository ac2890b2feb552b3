package torture

import (
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"leasehold/internal/picture"
	"leasehold/torture/check"
	"leasehold/torture/history"
)

// canvas is a picture of a run. The report's style sheet colors its classes, for the light and the
// dark theme.
type canvas struct{ *picture.Canvas }

func newCanvas(from, to time.Duration) *canvas { return &canvas{picture.New(from, to)} }

// overview draws the whole run: the leaders, the faults of each node, and the throughput.
func (o *Outcome) overview() template.HTML {
	h := o.History
	end := h.LastFault(1 << 62)
	for i := range h.Operations {
		end = max(end, h.Operations[i].Return)
	}
	c := newCanvas(0, end)
	all := leaderships(h)
	c.leaderRibbon(all)
	c.Gap(6)
	for _, id := range o.nodes() {
		c.nodeLane(id, h, all)
	}
	c.Gap(10)
	c.throughput(h)
	c.Axis()
	return c.SVG("the whole run: leaders, faults and throughput")
}

// nodes returns the sorted IDs of the nodes that appear in the samples.
func (o *Outcome) nodes() (ids []string) {
	for _, s := range o.History.Samples {
		if !slices.Contains(ids, s.Node) {
			ids = append(ids, s.Node)
		}
	}
	slices.Sort(ids)
	return ids
}

// leaderRibbon draws a lane that shows the leader at each time.
func (c *canvas) leaderRibbon(all []leadership) {
	y := c.Lane("leader", 22)
	for _, r := range currentLeaders(all) {
		c.Bar("reign "+r.node, r.from, r.to, y+3, 16, fmt.Sprintf("%s leads in term %d, %s to %s", r.node, r.term, picture.Seconds(r.from), picture.Seconds(r.to)))
		if c.X(min(r.to, c.To))-c.X(r.from) > 60 && r.to > c.From && r.from < c.To {
			c.Text("in", c.X(r.from)+4, y+15, false, fmt.Sprintf("%s, term %d", r.node, r.term))
		}
	}
}

// nodeLane draws the faults of a node, and below them the periods in which it reported that it led.
func (c *canvas) nodeLane(id string, h *history.History, all []leadership) {
	y := c.Lane(id, 30)
	for _, r := range all {
		if r.node == id {
			c.Bar("reign "+id, r.from, r.to, y+21, 5, fmt.Sprintf("%s reports that it is the leader in term %d", id, r.term))
		}
	}
	for _, f := range h.Faults {
		if !slices.Contains(f.Nodes, id) {
			continue
		}
		c.Bar("fault "+kindClass(f.Kind), f.From, f.To, y+4, 15, fmt.Sprintf("%s: %s, %s to %s", id, f.Detail, picture.Seconds(f.From), picture.Seconds(f.To)))
		if c.X(f.To)-c.X(f.From) > 9*float64(len(f.Kind)) && f.To > c.From && f.From < c.To {
			c.Text("in", c.X(f.From)+3, y+15, false, f.Kind)
		}
	}
}

// kindClass returns the CSS class for a kind of fault.
func kindClass(kind string) string {
	switch kind {
	case "kill", "stop", "failed", "no start":
		return "down"
	case "pause":
		return "paused"
	}
	return "other"
}

// throughput draws the number of responses and of unknown outcomes in each second.
func (c *canvas) throughput(h *history.History) {
	const height = 70.0
	seconds := int(c.To/time.Second) + 1
	answered, unknown := make([]int, seconds), make([]int, seconds)
	most := 1
	for i := range h.Operations {
		op := &h.Operations[i]
		at := int(op.Return / time.Second)
		if at < 0 || at >= seconds {
			continue
		}
		if op.Answered() {
			answered[at]++
		} else if op.Outcome == history.Unknown {
			unknown[at]++
		}
		most = max(most, answered[at]+unknown[at])
	}
	y := c.Lane("responses/s", height)
	c.Text("tick", picture.LabelWidth-8, y+10, true, fmt.Sprint(most))
	for i := range seconds {
		from, to := time.Duration(i)*time.Second, min(time.Duration(i+1)*time.Second, c.To)
		ok, lost := height*float64(answered[i])/float64(most), height*float64(unknown[i])/float64(most)
		title := fmt.Sprintf("second %d: %d responses, %d unknown", i, answered[i], unknown[i])
		c.Box("rate", c.X(from), y+height-ok, c.X(to)-c.X(from)-1, ok, title)
		if lost > 0 {
			c.Box("unknown", c.X(from), y+height-ok-lost, c.X(to)-c.X(from)-1, lost, title)
		}
	}
}

// bands shades the periods with faults behind all lanes. Call it after the last lane has been
// drawn.
func (c *canvas) bands(h *history.History) {
	b := newCanvas(c.From, c.To)
	for _, s := range disturbances(h) {
		b.Bar("band", s.from, s.to, 0, c.Height, "")
	}
	c.Behind(b.Canvas)
}

// maxBars is the number of operations above which story narrows its window.
const maxBars = 500

// story draws what each client did in the few seconds around the first violation, or around the
// first fault if there is no violation.
func (o *Outcome) story() (drawn template.HTML, from, to time.Duration) {
	from, to, show := o.window()
	h := o.History
	for within(h, from, to) > maxBars && to-from > time.Second {
		from, to = from+(to-from)/10, to-(to-from)/10
	}
	from, to = from.Truncate(100*time.Millisecond), to.Truncate(100*time.Millisecond)
	c := newCanvas(from, to)
	c.leaderRibbon(leaderships(h))
	c.Gap(6)
	for _, id := range o.nodes() {
		c.nodeLane(id, h, nil)
	}
	c.Gap(8)
	for _, client := range clients(h) {
		c.clientLane(client, h, show)
	}
	c.Axis()
	c.bands(h)
	return c.SVG("what each client did from " + picture.Seconds(from) + " to " + picture.Seconds(to)), from, to
}

// window returns the period that story draws, and the IDs of the operations to highlight.
func (o *Outcome) window() (from, to time.Duration, show map[int]bool) {
	show = make(map[int]bool)
	var first []history.Operation
	for _, res := range o.Report.Results {
		for _, v := range res.Violations {
			if len(v.Operations) == 0 {
				continue
			}
			if _, end := extent(v.Operations); first == nil || end < to {
				first, to = v.Operations, end
			}
		}
	}
	if first != nil {
		from, to = extent(first)
		for _, op := range first {
			show[op.ID] = true
		}
		middle, wide := (from+to)/2, max(to-from+time.Second, 4*time.Second)
		return max(middle-wide/2, 0), middle + wide/2, show
	}
	if spans := disturbances(o.History); len(spans) > 0 {
		from = spans[0].from
	}
	return max(from-time.Second, 0), from + 5*time.Second, show
}

// extent returns the period from the first call to the last return.
func extent(ops []history.Operation) (from, to time.Duration) {
	from, to = ops[0].Call, ops[0].Return
	for _, op := range ops {
		from, to = min(from, op.Call), max(to, op.Return)
	}
	return from, to
}

// within counts the operations that overlap a period.
func within(h *history.History, from, to time.Duration) (n int) {
	for i := range h.Operations {
		if op := &h.Operations[i]; op.Return >= from && op.Call <= to {
			n++
		}
	}
	return n
}

func clients(h *history.History) (names []string) {
	for i := range h.Operations {
		if name := h.Operations[i].Client; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// clientLane draws the operations of a client as bars. A line below them shows when the client
// believed that it held a lease, and the background shows its pauses.
func (c *canvas) clientLane(client string, h *history.History, show map[int]bool) {
	y := c.Lane(client, 20)
	for _, f := range h.Faults {
		if f.Client == client {
			c.Bar("asleep", f.From, f.To, y+1, 18, fmt.Sprintf("%s is paused, %s to %s", client, picture.Seconds(f.From), picture.Seconds(f.To)))
		}
	}
	for i := range h.Operations {
		if op := &h.Operations[i]; op.Client == client {
			class := "op " + string(op.Outcome)
			if show[op.ID] {
				class += " shown"
			}
			c.Bar(class, op.Call, op.Return, y+3, 9, check.Describe(*op))
		}
	}
	for _, b := range h.Beliefs {
		if b.Client == client {
			c.Bar("belief", b.From, b.To, y+14, 3, fmt.Sprintf("%s believes that it holds %s with token %d", client, b.Name, b.Token))
		}
	}
}

// closeUp draws the operations of one violation with their responses, and the faults of the nodes
// that responded.
func (o *Outcome) closeUp(v check.Violation) template.HTML {
	if len(v.Operations) == 0 {
		return ""
	}
	from, to := extent(v.Operations)
	margin := max((to-from)/12, 5*time.Millisecond)
	c := newCanvas(max(from-margin, 0), to+2*margin)
	c.leaderRibbon(leaderships(o.History))
	c.Gap(6)
	for _, id := range o.nodes() {
		if slices.ContainsFunc(v.Operations, func(op history.Operation) bool { return op.Answer.Node == id }) {
			c.nodeLane(id, o.History, nil)
		}
	}
	ops := slices.Clone(v.Operations)
	slices.SortStableFunc(ops, func(a, b history.Operation) int { return int(a.Call - b.Call) })
	for i := range ops {
		op := &ops[i]
		y := c.Lane(op.Client, 40)
		c.Bar("op "+string(op.Outcome), op.Call, op.Return, y+20, 12, check.Describe(*op))
		about, x := brief(op), c.X(op.Call)
		if x+7*float64(len(about)) < picture.Width {
			c.Text("about", x, y+15, false, about)
		} else {
			c.Text("about", c.X(op.Return), y+15, true, about)
		}
	}
	c.Axis()
	c.bands(o.History)
	return c.SVG(v.What)
}

// brief describes a request and its response, without the client and the times.
func brief(op *history.Operation) string {
	text, _, _ := strings.Cut(check.Describe(*op), "  [")
	_, text, _ = strings.Cut(text, op.Client+" ")
	return text
}
