package torture

import (
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"leasehold/picture"
	"leasehold/torture/check"
	"leasehold/torture/history"
)

// canvas is a picture of a run. The page of the report gives its classes their colours,
// for light and for dark.
type canvas struct{ *picture.Canvas }

func newCanvas(from, to time.Duration) *canvas { return &canvas{picture.New(from, to)} }

// overview shows the whole run: who led, what was broken in which node, and what the
// clients got done.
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

// nodes by their ids, as far as they are known.
func (o *Outcome) nodes() (ids []string) {
	for _, s := range o.History.Samples {
		if !slices.Contains(ids, s.Node) {
			ids = append(ids, s.Node)
		}
	}
	slices.Sort(ids)
	return ids
}

// leaderRibbon is a row that shows who led.
func (c *canvas) leaderRibbon(all []leadership) {
	y := c.Lane("leader", 22)
	for _, r := range currentLeaders(all) {
		c.Bar("reign "+r.node, r.from, r.to, y+3, 16, fmt.Sprintf("%s leads in term %d, %s to %s", r.node, r.term, picture.Seconds(r.from), picture.Seconds(r.to)))
		if c.X(min(r.to, c.To))-c.X(r.from) > 60 && r.to > c.From && r.from < c.To {
			c.Text("in", c.X(r.from)+4, y+15, false, fmt.Sprintf("%s, term %d", r.node, r.term))
		}
	}
}

// nodeLane shows the faults of a node, and below them when it led by its own word.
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

// kindClass sorts faults into those of processes and all others.
func kindClass(kind string) string {
	switch kind {
	case "kill", "stop", "failed", "no start":
		return "down"
	case "pause":
		return "paused"
	}
	return "other"
}

// throughput shows the answers in each second, and of how many calls nobody knows what
// came.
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

// bands puts the times in which something was wrong with the cluster behind all lanes of
// a picture that is otherwise finished.
func (c *canvas) bands(h *history.History) {
	b := newCanvas(c.From, c.To)
	for _, s := range disturbances(h) {
		b.Bar("band", s.from, s.to, 0, c.Height, "")
	}
	c.Behind(b.Canvas)
}

// maxBars bounds how much a picture of lanes shows.
const maxBars = 500

// story is a closer look at a few seconds: what each client did. It is the time of the
// first violation, or of the first fault.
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

// window is the time to look at closely, with the operations to show there.
func (o *Outcome) window() (from, to time.Duration, show map[int]bool) {
	show = make(map[int]bool)
	var first []history.Operation
	for _, res := range o.Report.Results {
		for _, v := range res.Violations {
			if len(v.Operations) == 0 {
				continue
			}
			if _, end := reach(v.Operations); first == nil || end < to {
				first, to = v.Operations, end
			}
		}
	}
	if first != nil {
		from, to = reach(first)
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

// reach is the time from the first call to the last return.
func reach(ops []history.Operation) (from, to time.Duration) {
	from, to = ops[0].Call, ops[0].Return
	for _, op := range ops {
		from, to = min(from, op.Call), max(to, op.Return)
	}
	return from, to
}

// within counts the operations in a time.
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

// clientLane shows the operations of a client as bars, what it believed to hold as a
// line below, and its pauses behind.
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

// closeUp shows the operations of one violation alone, with what they were told, and
// how the nodes were that told it.
func (o *Outcome) closeUp(v check.Violation) template.HTML {
	if len(v.Operations) == 0 {
		return ""
	}
	from, to := reach(v.Operations)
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

// brief says what was asked and what was told, without the times.
func brief(op *history.Operation) string {
	text, _, _ := strings.Cut(check.Describe(*op), "  [")
	_, text, _ = strings.Cut(text, op.Client+" ")
	return text
}
