package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// results holds the measurements of all rounds for each table cell.
type results map[cell][]measurement

type measurement struct {
	value float64 // a rate per second, or a gap in milliseconds
	// nodes and load are the processor time per operation, in µs, of all nodes and of this program.
	// They are 0 if they were not measured.
	nodes, load float64
}

func (m measurement) String() string {
	if m.nodes == 0 {
		return english.Sprintf("%.0f", m.value)
	}
	return english.Sprintf("%.0f (%.0f + %.0f)", m.value, m.nodes, m.load)
}

type cell struct {
	row     string
	clients int
	peer    string
}

// missing is the table's placeholder for a figure that was not measured.
const missing = "–"

// english formats numbers with thousands separators, as in 1,234.
var english = message.NewPrinter(language.English)

// tables returns the Markdown tables of the rates and of the gaps. It omits a table if none of its
// workloads was requested.
func (c comparison) tables(found results) string {
	var tables []string
	if len(c.works) > 0 {
		t := newTable(c.peers, false)
		text := t.header("rate (CPU µs per operation: nodes + clients)", "clients")
		for _, w := range c.works {
			for _, clients := range w.clients {
				text += t.row(found, w.counts, clients)
			}
		}
		tables = append(tables, text)
	}
	if len(c.faults) > 0 {
		t := newTable(c.peers, true)
		text := t.header("gap in ms: median (range; trials)", "busy clients")
		for _, f := range c.faults {
			for _, busy := range c.busy {
				text += t.row(found, f.label, busy)
			}
		}
		tables = append(tables, text)
	}
	return strings.Join(tables, "\n")
}

// A table has a column for each peer, and one for each ratio. A ratio above 1 means that leasehold
// is better.
type table struct {
	peers  []string
	ratios []ratio
	gaps   bool // the figures are gaps, so lower is better
}

// A ratio compares leasehold with the best of some peers.
type ratio struct {
	name  string
	peers []string
}

func newTable(peers []peer, gaps bool) table {
	t := table{gaps: gaps}
	var others []string
	for _, p := range peers {
		t.peers = append(t.peers, p.String())
		if _, ours := p.(leasehold); !ours {
			others = append(others, p.String())
		}
	}
	if !slices.Contains(t.peers, currentName) {
		return t
	}
	if len(others) > 0 {
		t.ratios = append(t.ratios, ratio{"best other", others})
	}
	if slices.Contains(t.peers, baselineName) {
		t.ratios = append(t.ratios, ratio{baselineName, []string{baselineName}})
	}
	return t
}

func (t table) header(first ...string) string {
	titles := slices.Concat(first, t.peers)
	for _, r := range t.ratios {
		if t.gaps {
			titles = append(titles, r.name+" / "+currentName)
		} else {
			titles = append(titles, currentName+" / "+r.name)
		}
	}
	return line(titles) + "|" + strings.Repeat("---|", len(titles)) + "\n"
}

func (t table) row(found results, label string, clients int) string {
	cells := []string{label, fmt.Sprint(clients)}
	medians := make(map[string]float64)
	for _, p := range t.peers {
		all := found[cell{label, clients, p}]
		medians[p] = medianOfEach(all).value
		cells = append(cells, t.summary(all))
	}
	for _, r := range t.ratios {
		cells = append(cells, t.compare(medians, r.peers))
	}
	return line(cells)
}

func (t table) summary(all []measurement) string {
	switch m := medianOfEach(all); {
	case m.value == 0:
		return missing
	case t.gaps:
		byValue := func(a, b measurement) int { return cmp.Compare(a.value, b.value) }
		return english.Sprintf("%v (%v–%v; %d)", m, slices.MinFunc(all, byValue), slices.MaxFunc(all, byValue), len(all))
	default:
		return m.String()
	}
}

// compare returns how many times better leasehold is than the best of the others that were measured.
func (t table) compare(medians map[string]float64, others []string) string {
	var factors []float64
	for _, other := range others {
		switch ours, theirs := medians[currentName], medians[other]; {
		case ours == 0 || theirs == 0:
		case t.gaps:
			factors = append(factors, theirs/ours)
		default:
			factors = append(factors, ours/theirs)
		}
	}
	if len(factors) == 0 {
		return missing
	}
	return english.Sprintf("%.2f", slices.Min(factors))
}

func line(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// medianOfEach returns the median of each field.
func medianOfEach(all []measurement) measurement {
	var values, nodes, load []float64
	for _, m := range all {
		values = append(values, m.value)
		nodes = append(nodes, m.nodes)
		load = append(load, m.load)
	}
	return measurement{median(values), median(nodes), median(load)}
}

// median returns the median of values, or 0 if there are none.
func median(values []float64) float64 {
	n := len(values)
	if n == 0 {
		return 0
	}
	values = slices.Sorted(slices.Values(values))
	return (values[(n-1)/2] + values[n/2]) / 2
}
